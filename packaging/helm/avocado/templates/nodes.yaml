{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- $name := include "avocado.name" . }}
{{- $label := printf "app.kubernetes.io/name: %s" $name }}
{{- $platform := dict }}
{{- if include "avocado.inEnclaves" . }}
{{- $platform = include "avocado.platform" (list . (include "avocado.nodeEnclaves" .)) | fromYaml }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  {{ include "avocado.metadata" (list . "-redis") }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- range $key, $value := pick .Values.service "ipFamilyPolicy" "ipFamilies" }}
  {{- if $value }}
  {{ $key }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
  selector: { {{- $label -}} }
  ports:
    - {name: rediss, port: {{ .Values.service.port }}, targetPort: rediss}
---
apiVersion: v1
kind: Service
metadata:
  {{ include "avocado.metadata" (list . "") }}
spec:
  clusterIP: None
  selector: { {{- $label -}} }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{ include "avocado.metadata" (list . "") }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { {{- $label -}} }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{ include "avocado.metadata" (list . "") }}
  {{ include "avocado.checksum" . }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.nodes }}
  podManagementPolicy: Parallel  # No node is ready before a majority has joined.
  updateStrategy: {type: OnDelete}  # The controller replaces a pod when the cluster can spare it.
  selector:
    matchLabels: { {{- $label -}} }
  template:
    metadata:
      {{- /* A node reads this from the policy when it starts, so a change has to restart it. */}}
      {{- $flush := .Values.durable | ternary (print .Values.flushIntervalMs "ms") "never" }}
      {{- include "avocado.podMetadata" (list . "" dict (dict "avocado/flush" $flush "kubectl.kubernetes.io/default-container" "node")) | nindent 6 }}
    spec:
      serviceAccountName: {{ include "avocado.serviceAccount" (list . "node") }}
      automountServiceAccountToken: true
      # A pod usually stops in seconds. It stays while the others still need its keys.
      terminationGracePeriodSeconds: {{ .Values.nodePods.terminationGracePeriodSeconds | default 3600 | int64 }}
      {{- with .Values.nodePods.runtimeClassName }}
      runtimeClassName: {{ quote . }}
      {{- end }}
      {{- include "avocado.pod" . | nindent 6 }}
      {{- if not .Values.singleHost }}
      {{- include "avocado.spread" (list . $label) | nindent 6 }}
      {{- end }}
      {{- with $platform.initContainers }}
      initContainers: {{ toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: node
          args:
            - join
            - {{ $name }}-join:7000
            - --invite=/etc/avocado/invite
            - --pod=$(POD)
            - --address=$(POD_IP)
            - --listen=0.0.0.0  # For kubectl port-forward, too.
            - --dir=/data/node
            - --zone=$(ZONE)
            - --allow-empty-zone
            - --foreground
            {{- if .Values.storage.expandable }}
            - --allow-small-disk
            {{- end }}
            {{- if ne (.Values.poll | default "adaptive") "adaptive" }}
            - --poll={{ .Values.poll }}
            {{- end }}
            {{- $memory := div (include "avocado.bytes" .Values.gateway.memory) 1048576 }}
            - {{ printf "--gateway-options=--memory=%d %s" $memory (join " " .Values.gateway.extraArgs) | trim | quote }}
            {{- with $platform }}
            {{- include "avocado.enclaveArgs" . | nindent 12 }}
            {{- end }}
          {{- include "avocado.container" (set (pick . "Values" "Chart") "seccompProfile" $platform.seccompProfile) | nindent 10 }}
            {{- include "avocado.serverEnv" . | nindent 12 }}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: rediss, containerPort: 6379}
            - {name: control, containerPort: 7101}
            - {name: data, containerPort: 7101, protocol: UDP}
            {{- if not $platform }}
            - {name: avocado-las, containerPort: 9471}
            - {name: avocado-gateway, containerPort: 9472}
            {{- end }}
            - {name: avocado-node, containerPort: 9473}
          {{- $requests := dict "cpu" (include "avocado.workers" .) "memory" (print (include "avocado.nodeRequest" .) "Mi") }}
          {{- $requests = .Values.singleHost | ternary (dict "cpu" "100m" "memory" "256Mi") $requests }}
          resources: {{ mergeOverwrite (dict "requests" $requests) ($platform.resources | default dict) (.Values.nodePods.resources | default dict) | toJson }}
          {{- include "avocado.startupProbe" "/data/node" | nindent 10 }}
          readinessProbe:  # It needs no CAS, so an outage of that does not empty the Service.
            exec:
              command: [avocado, ready, --gateway, --dir=/data/node]
            periodSeconds: 5
            timeoutSeconds: 4
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                command: [avocado, kubernetes, leave, --name={{ $name }}, --dir=/data/node]
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: invite, mountPath: /etc/avocado, readOnly: true}
            {{- with $platform }}
            {{- include "avocado.enclaveMounts" . | nindent 12 }}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        {{- with $platform }}
        {{- include "avocado.enclaveVolumes" . | nindent 8 }}
        {{- end }}
        - name: invite  # The pod waits until the controller has written this key.
          secret:
            secretName: {{ $name }}-invite
            items: [{key: invite, path: invite}]
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- include "avocado.claim" (list . .Values.storage.node) | nindent 2 }}
