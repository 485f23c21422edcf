{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- $name := include "avocado.name" . }}
{{- $inEnclaves := include "avocado.inEnclaves" . }}
{{- /* The controller writes $suffixes and reads $read. The pods of the CAS write $keys. */}}
{{- $suffixes := list "-owner" "-invite" "-cas-invite" }}
{{- $keys := list "-owner" "-recovery" }}
{{- $read := list .Values.restore.keySecret }}
{{- if $inEnclaves }}
{{- $suffixes = list "-invite" }}
{{- $keys = list "-operator" }}
{{- $read = list (print $name "-operator") }}
{{- end }}
{{- range $user, $_ := .Values.users }}
{{- $suffixes = append $suffixes (include "avocado.userSuffix" $user) }}
{{- $read = append $read .passwordSecret }}
{{- end }}
{{- /* The Secrets are declared without data, so applying them again changes nothing. */}}
{{- range concat $suffixes $keys | uniq }}
---
apiVersion: v1
kind: Secret
metadata:
  {{ include "avocado.metadata" (list $ .) }}
  {{- if eq . "-recovery" }}
  annotations:  # Backups outlive the installation, and only this key opens them.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Delete=false
  {{- end }}
{{- end }}
{{- $accounts := .Values.serviceAccount | default dict }}
{{- range $role := list "controller" "cas" "node" }}
{{- if not (dig "names" $role "" $accounts) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{ include "avocado.metadata" (list $ (print "-" $role)) }}
  {{- with $accounts.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{ include "avocado.metadata" (list $ (print "-" $role)) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-{{ $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "avocado.serviceAccount" (list $ $role) }}}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{ include "avocado.metadata" (list . "-cas") }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, patch]
    resourceNames: [{{ $name }}{{ join (print ", " $name) $keys }}]
  {{- if not $inEnclaves }}
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: [{{ $name }}-cas-invite]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{ include "avocado.metadata" (list . "-node") }}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ $name }}]}
---
{{- /* All 32 ordinals are named, because `kubectl scale` does not change this Role. */}}
{{- $pods := list (print $name "-cas-0") (print $name "-cas-members-0") (print $name "-cas-members-1") }}
{{- $claims := list }}
{{- range $pods }}
{{- $claims = append $claims (print "data-" .) }}
{{- end }}
{{- range until 32 }}
{{- $pods = append $pods (printf "%s-%d" $name .) }}
{{- $claims = append $claims (printf "data-%s-%d" $name .) }}
{{- end }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{ include "avocado.metadata" (list . "-controller") }}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [apps], resources: [deployments, replicasets, statefulsets], verbs: [get]}
  - {apiGroups: [""], resources: [configmaps], verbs: [patch], resourceNames: [{{ $name }}-status]}
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, patch]
    resourceNames:
      {{- range $suffixes }}
      - {{ $name }}{{ . }}
      {{- end }}
  {{- with compact $read }}
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: {{ toJson . }}}
  {{- end }}
  {{- range $resource, $verb := dict "pods" "delete" "pods/eviction" "create" }}
  - apiGroups: [""]
    resources: [{{ $resource }}]
    verbs: [{{ $verb }}]
    resourceNames: [{{ join ", " $pods | wrap 92 | nindent 6 }}]
  {{- end }}
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, patch]
    resourceNames: [{{ join ", " $claims | wrap 92 | nindent 6 }}]
