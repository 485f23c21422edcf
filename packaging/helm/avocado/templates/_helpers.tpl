{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}

{{/* The selectors of a StatefulSet cannot change, so the release "avocado" keeps its short names. */}}
{{- define "avocado.name" -}}
{{ .Release.Name }}{{ if not (contains "avocado" .Release.Name) }}-avocado{{ end }}
{{- end }}

{{/* Takes the root, a suffix of the name, and perhaps more labels, which win over the chart's. */}}
{{- define "avocado.metadata" -}}
{{- $ := first . -}}
name: {{ include "avocado.name" $ }}{{ index . 1 }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- $more := slice . 2 | first | default dict }}
    {{- merge dict $more (dict "app.kubernetes.io/instance" $.Release.Name) ($.Values.commonLabels | default dict) | toYaml | nindent 4 }}
{{- end }}

{{/* Takes the root, the suffix of the pods' name, and the chart's labels and annotations, which win. */}}
{{- define "avocado.podMetadata" -}}
{{- $ := first . -}}
{{- $own := dict "app.kubernetes.io/name" (print (include "avocado.name" $) (index . 1)) "app.kubernetes.io/instance" $.Release.Name -}}
labels:
  {{- merge $own (index . 2) ($.Values.podLabels | default dict) ($.Values.commonLabels | default dict) | toYaml | nindent 2 }}
annotations:
  {{- merge (index . 3) ($.Values.podAnnotations | default dict) | toYaml | nindent 2 }}
{{- end }}

{{/* Takes the root, and controller, cas or node. */}}
{{- define "avocado.serviceAccount" -}}
{{ dig "names" (last .) "" ((first .).Values.serviceAccount | default dict) | default (print (include "avocado.name" (first .)) "-" (last .)) }}
{{- end }}

{{/* The controller acts only when all workloads carry the same checksum. */}}
{{- define "avocado.checksum" -}}
annotations:
    avocado/values: {{ toJson .Values | sha256sum | trunc 16 | quote }}
{{- end }}

{{- define "avocado.bytes" -}}
{{ mul (regexFind "^[0-9]+" .) (get (dict "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776) (trunc -2 .)) }}
{{- end }}

{{/* The workers as a number. With `auto` the cluster may choose more at its installation. */}}
{{- define "avocado.workers" -}}
{{ max 1 (int .Values.workers) }}
{{- end }}

{{/* The least limit in MiB, with 128 for the gateway's margin and 128 for the other programs. */}}
{{- define "avocado.nodeMemory" -}}
{{- $sum := 256 }}
{{- range list .Values.memory .Values.enclaveMemory .Values.gateway.memory }}
{{- $sum = add $sum (div (include "avocado.bytes" .) 1048576) }}
{{- end }}
{{- $sum }}
{{- end }}

{{/* The request adds the gateway's caches, unless that might exceed a limit. */}}
{{- define "avocado.nodeRequest" -}}
{{- $caches := div (include "avocado.bytes" .Values.gateway.memory) 4194304 }}
{{- $limit := dig "limits" "memory" "" (.Values.nodePods.resources | default dict) }}
{{- add (include "avocado.nodeMemory" .) (empty $limit | ternary $caches 0) }}
{{- end }}

{{/* The bytes that the volume of a node needs. */}}
{{- define "avocado.nodeStorage" -}}
{{ .Values.durable | ternary (mul 6 (include "avocado.bytes" .Values.memory)) 0 }}
{{- end }}

{{/* The same for a CAS: the last backup of a full cluster, the next one, and its temporary files. */}}
{{- define "avocado.casStorage" -}}
{{- $voters := min .Values.nodes (mul 3 .Values.groups) -}}  {{- /* They hold three copies, too. */ -}}
{{ empty (include "avocado.backupEvery" .) | ternary 0 (mul $voters (include "avocado.bytes" .Values.memory)) }}
{{- end }}

{{/*
A line for each volume that is too small. This cannot be an error: `helm template` does not tell a
new cluster from an installed one, which cannot change these sizes.
*/}}
{{- define "avocado.warnings" }}
{{- if and (not .Values.hashTags) (gt (int .Values.groups) 1) }}
WARNING: several groups divide the keys, and hashTags cannot be turned on afterwards. Without it, a transaction, script or large collection takes 3 to 5 round trips instead of 1. Set hashTags=true before the keys are divided.
{{- end }}
{{- range $part, $use := dict "node" "a durable node with this memory" "cas" "the backups of a cluster with this memory" }}
{{- $needed := include (printf "avocado.%sStorage" $part) $ | int64 }}
{{- if and (not $.Values.storage.expandable) (lt (include "avocado.bytes" (get $.Values.storage $part) | int64) $needed) }}
WARNING: storage.{{ $part }} is too small for {{ $use }}, so the controller will try to expand the volumes. If the storage class can do that, set storage.expandable=true. If not, {{ eq $part "node" | ternary "a new cluster refuses them" "they can fill up" }}: install with at least {{ div (add $needed 1073741823) 1073741824 }}Gi.
{{- end }}
{{- end }}
{{- end }}

{{/* The time between backups, or nothing if there are none. */}}
{{- define "avocado.backupEvery" -}}
{{- if ne .Values.backup.every "auto" }}{{ .Values.backup.every }}
{{- else if or .Values.backup.s3.url (and .Values.durable (not (include "avocado.inEnclaves" .))) }}6h
{{- end }}
{{- end }}

{{/* The suffix of a user's Secret. */}}
{{- define "avocado.userSuffix" -}}
-redis{{ if ne . "default" }}-{{ . }}{{ end }}
{{- end }}

{{/* Takes the root, perhaps with tolerations added. */}}
{{- define "avocado.pod" -}}
{{- with concat (.Values.tolerations | default list) (.tolerations | default list) -}}
tolerations: {{ toJson . }}
{{ end -}}
enableServiceLinks: false
{{- /* Without the policy each mount makes the keys readable by the group, and Avocado refuses them. */}}
{{- $context := dict "runAsNonRoot" true "fsGroup" 65532 "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if include "avocado.inEnclaves" . }}
{{- /* A container runtime can give the SGX device to this user and group. */}}
{{- $context = merge $context (dict "runAsUser" 65532 "runAsGroup" 65532 "supplementalGroups" (.Values.attestation.deviceGroups | default list)) }}
{{- end }}
{{- if .Values.openShift }}
{{- $context = omit $context "runAsUser" "runAsGroup" "fsGroup" }}
{{- end }}
{{- range $key, $value := .Values.podSecurityContext }}
{{- $context = kindIs "invalid" $value | ternary (omit $context $key) (set $context $key $value) }}
{{- end }}
securityContext:
  {{- toYaml $context | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $key, $value := pick .Values "nodeSelector" "priorityClassName" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* Takes the root, and the label of the pods that must not fail together. */}}
{{- define "avocado.spread" -}}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: { {{- last . -}} }
topologySpreadConstraints:
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    whenUnsatisfiable: {{ if (first .).Values.requireZones }}DoNotSchedule{{ else }}ScheduleAnyway{{ end }}
    labelSelector:
      matchLabels: { {{- last . -}} }
{{- end }}

{{/* Takes the root, perhaps with a seccompProfile added. Ends inside `env`, so that a container can add to that. */}}
{{- define "avocado.container" -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion -}}
{{- $image := printf "%s:%v" .Values.image.repository (kindIs "string" $tag | ternary $tag (int64 $tag)) -}}
{{- /* A published chart knows the digest of its own image. A copy in another registry may have another. */ -}}
{{- $published := index .Chart.Annotations "avocado/image" | default "" -}}
image: "{{ hasPrefix (print $image "@") $published | ternary $published $image }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
  {{- with .seccompProfile }}
  seccompProfile: {{ toJson . }}
  {{- end }}
env:
  - name: POD
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  - name: NAMESPACE
    valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
{{- end }}

{{- define "avocado.serverEnv" -}}
- name: ZONE  # Kubernetes copies this label from the node, by default from 1.35 on.
  valueFrom:
    fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
- name: AVOCADO_POD_IPS  # With an IPv6 address among them, 0.0.0.0 stands for [::] too.
  valueFrom: {fieldRef: {fieldPath: status.podIPs}}
- {name: AVOCADO_METRICS, value: "0.0.0.0:9470"}
- {name: AVOCADO_METRICS_TLS, value: none}
{{- end }}

{{/* Takes the root, and ends `env`. */}}
{{- define "avocado.s3Env" }}
{{- with .Values.backup.s3 }}
  - {name: AWS_ENDPOINT_URL, value: {{ quote .endpoint }}}
  - {name: AWS_REGION, value: {{ quote .region }}}
  {{- if .caSecret }}
  - {name: AWS_CA_BUNDLE, value: /etc/s3/ca.crt}
  {{- end }}
{{- if .credentialsSecret }}
  - {name: AVOCADO_S3_CREDENTIALS_DIR, value: /etc/s3-credentials}
{{- end }}
{{- end }}
{{- end }}

{{/* The next two take backup.s3, and continue their lists. The kubelet keeps mounted Secrets current. */}}
{{- define "avocado.s3Mounts" }}
{{- range $name, $secret := dict "s3" .caSecret "s3-credentials" .credentialsSecret }}
{{- if $secret }}
- {name: {{ $name }}, mountPath: /etc/{{ $name }}, readOnly: true}
{{- end }}
{{- end }}
{{- end }}

{{- define "avocado.s3Volumes" }}
{{- range $name, $secret := dict "s3" .caSecret "s3-credentials" .credentialsSecret }}
{{- if $secret }}
- {name: {{ $name }}, secret: {secretName: {{ quote $secret }}}}
{{- end }}
{{- end }}
{{- end }}

{{/* Takes the folder. */}}
{{- define "avocado.startupProbe" -}}
startupProbe:
  exec:
    command: [avocado, ready, --dir={{ . }}]
  periodSeconds: 2
  timeoutSeconds: 10
  failureThreshold: 100000000  # A restart never helps, so there is no liveness probe either.
{{- end }}

{{/*
Takes the root and the size. Kubernetes refuses to change a claim's template, so its annotation keeps
an upgrade from moving a cluster into enclaves or out of them.
*/}}
{{- define "avocado.claim" -}}
volumeClaimTemplates:
  - metadata: {name: data{{ with (first .).Values.attestation.evidence }}, annotations: {avocado/evidence: {{ . }}}{{ end }}}
    spec:
      accessModes: [ReadWriteOnce]
      {{- with (first .).Values.storage.className }}
      storageClassName: {{ quote . }}
      {{- end }}
      resources:
        requests: {storage: {{ last . }}}
{{- end }}
