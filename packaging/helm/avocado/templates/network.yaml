{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- $name := include "avocado.name" . }}
{{- $policy := .Values.networkPolicy | default dict }}
{{- if $policy.enabled }}
{{- $names := list $name (print $name "-cas") (print $name "-cas-members") (print $name "-controller") }}
{{- if include "avocado.exporterSecret" .Values }}
{{- $names = append $names (print $name "-exporter") }}
{{- end }}
{{- $own := dict "matchExpressions" (list (dict "key" "app.kubernetes.io/name" "operator" "In" "values" $names)) }}
{{- /* In a rule, an empty list of peers would admit everybody. */}}
{{- $namespace := list (dict "podSelector" dict) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{ include "avocado.metadata" (list . "") }}
spec:
  podSelector: {{ toJson $own }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {{ toJson $own }}
    - from: {{ $policy.clients | default $namespace | toJson }}
      ports:
        - {port: 6379}
        - {port: 7000}  # This and the rest are for native clients and their gateways.
        - {port: 7101}
        {{- /* Before release 0.8 each worker had a port of its own. */}}
        {{- range until (int (include "avocado.workers" .)) }}
        - {port: {{ add 7101 . }}, protocol: UDP}
        {{- end }}
    - from: {{ $policy.metrics | default $namespace | toJson }}
      ports: [{port: 9470}, {port: 9471}, {port: 9472}, {port: 9473}]
{{- end }}
