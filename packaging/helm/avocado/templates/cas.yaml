{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- $name := include "avocado.name" . }}
{{- $group := printf "app.kubernetes.io/component: %s-cas" $name }}
{{- $s3 := empty .Values.backup.s3.url | ternary dict .Values.backup.s3 }}
{{- $service := .Values.casService | default dict }}
{{- $collateral := .Values.attestation.collateral | default dict }}
{{- $platform := dict }}
{{- if include "avocado.inEnclaves" . }}
{{- $platform = include "avocado.platform" (list . (include "avocado.casEnclaves" .)) | fromYaml }}
{{- end }}
{{- $firstAddress := printf "%s-cas.$(NAMESPACE).svc:7000" $name }}
{{- $memberDomain := printf "%s-cas-members.$(NAMESPACE).svc:7000" $name }}
# Leads to any member of the CAS that is ready.
apiVersion: v1
kind: Service
metadata:
  {{ include "avocado.metadata" (list . "-join") }}
spec:
  selector: { {{- $group -}} }
  ports:
    - {name: https, port: 7000}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{ include "avocado.metadata" (list . "-cas") }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { {{- $group -}} }
{{- /* The cluster is bootstrapped at the first member, and two more join it. */}}
{{- range $suffix := list "-cas" "-cas-members" }}
{{- $first := eq $suffix "-cas" }}
{{- with $ }}
---
apiVersion: v1
kind: Service
metadata:
  {{ include "avocado.metadata" (list . $suffix) }}
  {{- if and $first $service.annotations }}
  annotations: {{ toJson $service.annotations }}
  {{- end }}
spec:
  {{- if $first }}
  type: {{ $service.type | default "ClusterIP" }}
  {{- else }}
  clusterIP: None
  {{- end }}
  selector: {app.kubernetes.io/name: {{ $name }}{{ $suffix }}}
  publishNotReadyAddresses: true
  ports:
    - {name: https, port: 7000}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{ include "avocado.metadata" (list . $suffix) }}
  {{ include "avocado.checksum" . }}
spec:
  serviceName: {{ $name }}{{ $suffix }}
  {{- if $first }}
  replicas: 1
  updateStrategy: {type: OnDelete}
  {{- else }}
  replicas: 2
  podManagementPolicy: Parallel
  updateStrategy: {type: OnDelete}
  {{- end }}
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}{{ $suffix }}}
  template:
    metadata:
      {{- include "avocado.podMetadata" (list . $suffix (fromYaml $group) (dict "kubectl.kubernetes.io/default-container" "cas")) | nindent 6 }}
    spec:
      serviceAccountName: {{ include "avocado.serviceAccount" (list . "cas") }}
      automountServiceAccountToken: true
      {{- include "avocado.pod" . | nindent 6 }}
      {{- if not .Values.singleHost }}
      {{- include "avocado.spread" (list . $group) | nindent 6 }}
      {{- end }}
      {{- if $platform.initContainers }}
      initContainers: {{ toYaml $platform.initContainers | nindent 8 }}
      {{- else if not (or $first $platform) }}
      initContainers:
        - name: invite
          args: [kubernetes, invite, --name={{ $name }}, --dir=/data/cas]
          workingDir: /etc/avocado
          {{- include "avocado.container" . | nindent 10 }}
          resources: {{ toJson .Values.controllerPod.resources }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: fetched, mountPath: /etc/avocado}
      {{- end }}
      containers:
        - name: cas
          args:
            {{- if $platform }}
            - join
            - {{ $firstAddress }},{{ $name }}-cas-members-0.{{ $memberDomain }},{{ $name }}-cas-members-1.{{ $memberDomain }}
            - --cas
            - --owner={{ .Values.attestation.owner }}
            - --pcs={{ required "attestation.collateral.pcs must be the URL of Intel's PCS or of a PCCS" $collateral.pcs }}
            {{- with $collateral.rootCrl }}
            - --pcs-root-crl={{ . }}
            {{- end }}
            - --tcb-update={{ $collateral.tcbUpdate | default "standard" }}
            {{- if $collateral.caSecret }}
            - --vendor-ca=/etc/pcs/ca.crt
            {{- end }}
            {{- include "avocado.enclaveArgs" $platform | nindent 12 }}
            {{- else if $first }}
            - init
            - --or-join={{ $name }}-join:7000  # Once the invite exists, an empty volume joins.
            {{- /* `init` does not know yet of the groups, or that the pods share a host. */}}
            {{- $chooses := and (eq (toString .Values.workers) "auto") (eq (int .Values.groups) 1) (not .Values.hashTags) (not .Values.singleHost) }}
            {{- if not $chooses }}
            - --workers={{ include "avocado.workers" . }}
            {{- end }}
            {{- if and .Values.hashTags (gt (int .Values.workers) 1) }}
            - --hash-tags  # With one worker, the first split turns them on.
            {{- end }}
            - --host-memory={{ trimSuffix "i" .Values.memory }}
            {{- if not (and $chooses (eq .Values.enclaveMemory "94Mi")) }}
            - --enclave-memory={{ trimSuffix "i" .Values.enclaveMemory }}
            {{- end }}
            - --value-max={{ trimSuffix "i" .Values.valueMax }}
            {{- if .Values.durable }}
            - --flush-interval={{ .Values.flushIntervalMs }}ms
            {{- else }}
            - --in-memory
            {{- end }}
            {{- else }}
            - join
            - {{ $name }}-join:7000
            - --cas
            {{- end }}
            - --address={{ $first | ternary $firstAddress (print "$(POD)." $memberDomain) }}
            - --listen=0.0.0.0:7000
            {{- if not $platform }}
            - --invite=/etc/avocado/invite
            {{- end }}
            - --dir=/data/cas
            - --zone=$(ZONE)
            - --allow-empty-zone
            - --foreground
          {{- include "avocado.container" (set (pick . "Values" "Chart") "seccompProfile" $platform.seccompProfile) | nindent 10 }}
            {{- include "avocado.serverEnv" . | nindent 12 }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- if $s3.url }}
          {{- include "avocado.s3Env" . | indent 10 }}
          {{- end }}
          ports:
            - {name: https, containerPort: 7000}
            {{- if not $platform }}
            - {name: avocado-cas, containerPort: 9470}
            {{- end }}
          resources: {{ mergeOverwrite (deepCopy ($platform.resources | default dict)) (.Values.casPods.resources | default dict) | toJson }}
          {{- include "avocado.startupProbe" "/data/cas" | nindent 10 }}
          readinessProbe:
            exec:
              command: [avocado, ready, --dir=/data/cas]
            periodSeconds: 5
            timeoutSeconds: 4
            failureThreshold: 2
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if $platform }}
            {{- include "avocado.enclaveMounts" $platform | nindent 12 }}
            {{- if $collateral.caSecret }}
            - {name: pcs, mountPath: /etc/pcs, readOnly: true}
            {{- end }}
            {{- else }}
            - {name: {{ $first | ternary "invite" "fetched" }}, mountPath: /etc/avocado, readOnly: true}
            {{- end }}
            {{- with include "avocado.s3Mounts" $s3 | trim }}{{ nindent 12 . }}{{ end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        - name: keys
          args: [kubernetes, {{ if $platform }}operator-key{{ else }}keys{{ end }}, --name={{ $name }}, --dir=/data/cas]
          {{- include "avocado.container" . | nindent 10 }}
          resources: {{ toJson .Values.controllerPod.resources }}
          volumeMounts:
            - {name: data, mountPath: /data}
      volumes:
        {{- if $platform }}
        {{- include "avocado.enclaveVolumes" $platform | nindent 8 }}
        {{- with $collateral.caSecret }}
        - name: pcs
          secret: {secretName: {{ quote . }}}
        {{- end }}
        {{- else if $first }}
        - name: invite
          secret: {secretName: {{ $name }}-cas-invite, optional: true}
        {{- else }}
        - name: fetched
          emptyDir: {medium: Memory}
        {{- end }}
        {{- with include "avocado.s3Volumes" $s3 | trim }}{{ nindent 8 . }}{{ end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- include "avocado.claim" (list . .Values.storage.cas) | nindent 2 }}
{{- end }}
{{- end }}
