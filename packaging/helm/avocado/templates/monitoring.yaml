{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- $name := include "avocado.name" . }}
{{- if .Values.monitoring.podMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{ include "avocado.metadata" (list . "" .Values.monitoring.labels) }}
spec:
  selector:
    matchExpressions:
      - key: app.kubernetes.io/name
        operator: In
        values: [{{ $name }}, {{ $name }}-cas, {{ $name }}-cas-members]
  podMetricsEndpoints:
    {{- range list "cas" "las" "gateway" "node" }}
    - port: avocado-{{ . }}
      relabelings:  # The alerts take each job whose name begins with "avocado" for one cluster.
        - {targetLabel: job, replacement: avocado/{{ $.Release.Namespace }}/{{ $.Release.Name }}}
    {{- end }}
{{- end }}
{{- if .Values.monitoring.prometheusRule }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{ include "avocado.metadata" (list . "" .Values.monitoring.labels) }}
spec:
  {{- .Files.Get "rules.yml" | nindent 2 }}
{{- end }}
