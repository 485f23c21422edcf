{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- $name := include "avocado.name" . }}
{{- $exporter := include "avocado.exporterSecret" .Values }}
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
        values: [{{ $name }}, {{ $name }}-cas, {{ $name }}-cas-members{{ if $exporter }}, {{ $name }}-exporter{{ end }}]
  podMetricsEndpoints:
    {{- /* In enclaves the port of a node has only the counters of avocado-hostd, which the exporter lacks. */}}
    {{- range empty $exporter | ternary (list "cas" "las" "gateway" "node") (list "cluster" "node") }}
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
