{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Refuses combinations of values that the schema cannot describe. */}}
{{- $name := include "avocado.name" . }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,39}$" $name) }}
{{- fail (printf "%s cannot name pods and Services: choose a release name of at most 32 letters, digits and dashes that begins with a letter" $name) }}
{{- end }}
{{- with .Values }}
{{- if or (has .attestation.evidence (list "snp" "tdx")) .attestation.accept }}
{{- fail "attestation.accept, snp and tdx are not supported: a pod cannot get evidence of SEV-SNP or TDX, and the measurement of a confidential container does not cover Avocado. Use attestation.evidence=sgx (docs/operate/kubernetes.md), or measured guests (docs/operate/guests.md). To encrypt the nodes' memory without attestation, set only nodePods.runtimeClassName" }}
{{- else if .attestation.evidence }}
{{- include "avocado.checkEnclaves" . }}
{{- else if or .attestation.owner (dig "emulation" "platformSecret" "" .attestation) (dig "aesmd" "image" "" .attestation) (dig "aesmd" "hostPath" "" .attestation) }}
{{- fail "attestation has no effect without attestation.evidence, so the cluster would not be protected; set it to sgx" }}
{{- end }}
{{- if include "avocado.exporterSecret" . }}
{{- if not .attestation.evidence }}
{{- fail "monitoring.exporter is for a cluster in enclaves. Here each daemon serves its own metrics, which would be counted twice; remove it" }}
{{- end }}
{{- end }}
{{- if regexMatch "^v?0\\.[0-7]($|[^0-9])" (toString .image.tag) }}
{{- fail "image.tag: this chart needs release 0.8 or later" }}
{{- end }}
{{- $workers := include "avocado.workers" $ }}
{{- if and (mod .groups $workers) (mod $workers .groups) }}
{{- fail "groups must be a multiple or a divisor of workers" }}
{{- end }}
{{- $limit := dig "limits" "memory" "" (.nodePods.resources | default dict) | toString }}
{{- if and $limit (or (not (regexMatch "^[0-9]+[MG]i$" $limit)) (lt (div (include "avocado.bytes" $limit) 1048576) (include "avocado.nodeMemory" $ | int64))) }}
{{- fail (printf "nodePods.resources.limits.memory must be given in Mi or Gi, and be at least %sMi, or the kernel kills a full node" (include "avocado.nodeMemory" $)) }}
{{- end }}
{{- range $user, $rights := .users }}
{{- if has $user (list "owner" "backup") }}
{{- fail (printf "users.%s: the cluster uses this name itself; choose another" $user) }}
{{- end }}
{{- if eq (empty $rights.all) (empty (or $rights.prefixes $rights.rules)) }}
{{- fail (printf "users.%s: give either `all: true`, or `prefixes` or `rules` with `all: false`" $user) }}
{{- end }}
{{- end }}
{{- if and .backup.s3.url (not .backup.every) }}
{{- fail "backup.s3.url has no effect without backup.every, such as 1h" }}
{{- end }}
{{- $accounts := .serviceAccount | default dict }}
{{- $hasKeys := or .backup.s3.credentialsSecret $accounts.annotations (dig "names" "cas" "" $accounts) .extraEnv }}
{{- if and (or .backup.s3.url .restore.from) (not (and .backup.s3.endpoint $hasKeys)) }}
{{- fail "S3 needs backup.s3.endpoint, and either backup.s3.credentialsSecret or a web identity from serviceAccount.annotations, serviceAccount.names or extraEnv" }}
{{- end }}
{{- if and .restore.from (has .restore.keySecret (list "" (print $name "-recovery"))) }}
{{- fail (printf "restore.keySecret must name a Secret with the former recovery.key, other than %s-recovery, which gets the new one" $name) }}
{{- end }}
{{- end }}
