{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- $name := include "avocado.name" . }}
{{- /* Only a restore needs the bucket, and in enclaves the controller restores nothing. */}}
{{- $s3 := dict }}
{{- if and (or .Values.backup.s3.url .Values.restore.from) (not (include "avocado.inEnclaves" .)) }}
{{- $s3 = .Values.backup.s3 }}
{{- end }}

{{- /* What admin/kubernetes reads. The kubelet fills in the namespace. */}}
{{- define "avocado.settings" }}
{{- $name := include "avocado.name" . }}
{{- $short := print $name "-redis.$(NAMESPACE)" }}
{{- with .Values }}
cas: {{ $name }}-join:7000
host: {{ $short }}.svc
port: {{ quote .service.port }}
names: {{ concat (list (print $short ".svc") (print $short ".svc." .clusterDomain) $short (print $name "-redis") "localhost") (.service.extraNames | default list) | join "," | quote }}
shards: {{ include "avocado.workers" $ }}
{{- if eq (toString .workers) "auto" }}
auto_workers: true
{{- end }}
groups: {{ .groups }}
{{- if .hashTags }}
hash_tags: true
{{- end }}
host_memory: {{ include "avocado.bytes" .memory }}
enclave_memory: {{ include "avocado.bytes" .enclaveMemory }}
value_max: {{ include "avocado.bytes" .valueMax }}
storage_gib: {{ div (include "avocado.nodeStorage" $) 1073741824 }}
cas_storage_gib: {{ div (include "avocado.casStorage" $) 1073741824 }}
eviction: {{ replace "$" "$$" .eviction | quote }}
durable: {{ .durable }}
flush_ms: {{ .flushIntervalMs }}
approval: {{ .approval }}
in_enclaves: {{ not (empty .attestation.evidence) }}
hold_level: {{ .holdLevel }}
restore: {{ toJson .restore }}
{{- if include "avocado.backupEvery" $ }}
backup:
  every: {{ include "avocado.backupEvery" $ }}
  keep: {{ .backup.keep }}
  {{ with .backup.s3.url }}s3: {{ quote . }}{{ else }}folder: /data/backups{{ end }}
{{- end }}
users:
  {{- range $user, $_ := .users }}
  {{ quote $user }}:
    secret: {{ $name }}{{ include "avocado.userSuffix" $user }}
    passwordSecret: {{ .passwordSecret | default "" | quote }}
    passwordVersion: {{ int64 .passwordVersion }}
    {{- if ne (.passwordOverlap | default "1h") "none" }}
    overlap: --overlap={{ .passwordOverlap | default "1h" }}
    {{- end }}
    rights:  # Arguments of `avocado client add` and `grant`.
      - {{ print "--deny=" (join "," .deny | default "none") | quote }}
      {{- with .timeoutMs }}
      - --timeout-ms={{ int64 . }}
      {{- end }}
      {{- if .all }}
      - --all
      {{- end }}
      {{- range .prefixes }}
      - {{ print "--prefix=" . | quote }}
      {{- end }}
      {{- range .rules }}
      - {{ quote . }}
      {{- end }}
  {{- end }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{ include "avocado.metadata" (list . "-status") }}
  {{- /* `helm template` and Argo CD do not show the notes. */}}
  {{- with include "avocado.warnings" . }}
  annotations:
    avocado/warning: {{ trim . | quote }}
  {{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{ include "avocado.metadata" (list . "-controller") }}
  {{ include "avocado.checksum" . }}
spec:
  replicas: 1
  progressDeadlineSeconds: 3600
  strategy:  # The former pod stays to report a successor that cannot start.
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}-controller}
  template:
    metadata:
      {{- /* Every change makes a new pod, which is not ready before the change is complete. */}}
      {{- $annotations := set (include "avocado.checksum" . | fromYaml).annotations "kubectl.kubernetes.io/default-container" "controller" }}
      {{- include "avocado.podMetadata" (list . "-controller" dict $annotations) | nindent 6 }}
    spec:
      serviceAccountName: {{ include "avocado.serviceAccount" (list . "controller") }}
      automountServiceAccountToken: true
      {{- /* On a dead host the controller cannot report that, and by default it stays for five minutes. */}}
      {{- $soon := dict "key" "node.kubernetes.io/unreachable" "operator" "Exists" "effect" "NoExecute" "tolerationSeconds" 10 }}
      {{- include "avocado.pod" (set (pick . "Values") "tolerations" (list $soon)) | nindent 6 }}
      containers:
        - name: controller
          args:
            - kubernetes
            - control
            - --name={{ $name }}
            - --settings
            - |
              {{- include "avocado.settings" . | fromYaml | toPrettyJson | nindent 14 }}
          workingDir: /data
          {{- include "avocado.container" . | nindent 10 }}
            - {name: TMPDIR, value: /scratch}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- if $s3 }}
          {{- include "avocado.s3Env" . | indent 10 }}
          {{- end }}
          resources: {{ toJson .Values.controllerPod.resources }}
          readinessProbe:
            exec:
              command: [avocado, kubernetes, status]
            periodSeconds: 3
            timeoutSeconds: 10
            failureThreshold: 1
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: scratch, mountPath: /scratch}
            {{- with include "avocado.s3Mounts" $s3 | trim }}{{ nindent 12 . }}{{ end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: data
          emptyDir: {medium: Memory}
        - name: scratch
          emptyDir: {}
        {{- with include "avocado.s3Volumes" $s3 | trim }}{{ nindent 8 . }}{{ end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
