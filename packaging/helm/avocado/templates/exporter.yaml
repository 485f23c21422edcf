{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- $name := include "avocado.name" . }}
{{- if include "avocado.exporterSecret" .Values }}
{{- $exporter := .Values.monitoring.exporter }}
{{- /* It renews its certificate, and an invite works once, so its login needs a volume. */}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{ include "avocado.metadata" (list . "-exporter") }}
spec:
  replicas: 1
  serviceName: {{ $name }}-exporter
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}-exporter}
  template:
    metadata:
      {{- include "avocado.podMetadata" (list . "-exporter" dict dict) | nindent 6 }}
    spec:
      automountServiceAccountToken: false
      {{- include "avocado.pod" . | nindent 6 }}
      containers:
        - name: exporter
          command:  # With a login from an earlier start, it also starts while the CAS is down.
            - bash
            - -ec
            - |
              avocado login {{ $name }}-join:7000 --invite=/etc/avocado/invite --client-only \
                --out=/data/client/client.yaml || test -e /data/client/client.yaml
              exec avocado exporter --cluster=/data/client/client.yaml --listen=0.0.0.0:9470
          {{- include "avocado.container" . | nindent 10 }}
            - name: AVOCADO_POD_IPS
              valueFrom: {fieldRef: {fieldPath: status.podIPs}}
            - {name: AVOCADO_METRICS_TLS, value: none}
          ports:
            - {name: avocado-cluster, containerPort: 9470}
          resources: {{ $exporter.resources | default .Values.controllerPod.resources | toJson }}
          readinessProbe:
            httpGet: {path: /ready, port: 9470}
            timeoutSeconds: 5
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: invite, mountPath: /etc/avocado, readOnly: true}
      volumes:
        - name: invite
          secret: {secretName: {{ quote $exporter.inviteSecret }}, optional: true}
  {{- include "avocado.claim" (list . ($exporter.storage | default "1Gi")) | nindent 2 }}
{{- end }}
