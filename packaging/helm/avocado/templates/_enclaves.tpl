{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}

{{/* Not empty if the cluster runs in enclaves, and so belongs to an owner outside of Kubernetes. */}}
{{- define "avocado.inEnclaves" -}}
{{ if .Values.attestation.evidence }}true{{ end }}
{{- end }}

{{/*
The only place that chooses between SGX and its emulation. Takes the root, and the size in MiB of
all enclaves that a container starts. Gives, as YAML, what that container and its pod need.
*/}}
{{- define "avocado.platform" }}
{{- $attestation := (first .).Values.attestation }}
{{- if eq $attestation.evidence "emulated" }}
evidence: software:/etc/platform
mount: {name: platform, mountPath: /etc/platform, readOnly: true}
volumes:
  - {name: platform, emptyDir: {medium: Memory}}
  - {name: platform-secret, secret: {secretName: {{ quote $attestation.emulation.platformSecret }}}}
initContainers:
  - name: platform  # A program under Gramine accepts a key only with mode 0600, which no Secret has.
    command: [bash, -ec, "umask 077; cd /secret; tar -ch * | tar -xC /etc/platform"]
    {{- include "avocado.container" (first .) | nindent 4 }}
    volumeMounts:
      - {name: platform, mountPath: /etc/platform}
      - {name: platform-secret, mountPath: /secret, readOnly: true}
# Unlike gramine-sgx, gramine-direct switches address randomization off, which RuntimeDefault forbids.
{{- if eq $attestation.emulation.seccompProfile "Unconfined" }}
seccompProfile: {type: Unconfined}
{{- else }}
seccompProfile: {type: Localhost, localhostProfile: {{ quote $attestation.emulation.seccompProfile }}}
{{- end }}
{{- else }}
evidence: sgx
resources:
  limits: {sgx.intel.com/enclave: 1, sgx.intel.com/epc: {{ last . }}Mi}
mount: {name: aesmd-socket, mountPath: /var/run/aesmd}
{{- with $attestation.aesmd }}
{{- if .hostPath }}
volumes:
  - name: aesmd-socket
    hostPath: {path: {{ quote .hostPath }}, type: Directory}
{{- else }}
volumes:
  - {name: aesmd-socket, emptyDir: {medium: Memory}}
  {{- with .configMap }}
  - {name: aesmd-config, configMap: {name: {{ quote . }}}}
  {{- end }}
initContainers:
  - name: aesmd
    image: {{ quote .image }}
    restartPolicy: Always
    securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
    resources:
      limits: {sgx.intel.com/enclave: 1, sgx.intel.com/provision: 1, sgx.intel.com/epc: 1Mi}
    volumeMounts:
      - {name: aesmd-socket, mountPath: /var/run/aesmd}
      {{- if .configMap }}
      - {name: aesmd-config, mountPath: /etc/sgx_default_qcnl.conf, subPath: sgx_default_qcnl.conf}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The next three take what avocado.platform gives, and continue a list of a pod in enclaves. */}}
{{- define "avocado.enclaveArgs" -}}
- --evidence={{ .evidence }}
- --bundle=/usr/lib/avocado/bundle
{{- end }}

{{- define "avocado.enclaveMounts" -}}
- {name: shm, mountPath: /dev/shm}
- {{ toJson .mount }}
{{- end }}

{{- define "avocado.enclaveVolumes" -}}
- name: shm  # A replica keeps its encrypted values here, and a container's own has only 64 MiB.
  emptyDir: {medium: Memory}
{{ toYaml .volumes }}
{{- end }}

{{/* In MiB: the replica's enclave as `avocado-enclave image` sizes it, and the gateway's. */}}
{{- define "avocado.nodeEnclaves" -}}
{{- $needed := add (div (include "avocado.bytes" .Values.enclaveMemory) 1048576) 400 (mul 8 (max 0 (sub (include "avocado.workers" .) 8))) }}
{{- $size := 512 }}
{{- range until 20 }}
{{- if lt (int64 $size) $needed }}{{ $size = mul $size 2 }}{{ end }}
{{- end }}
{{- add $size 2048 }}
{{- end }}

{{/* In MiB: the enclaves of the CAS, of its resolver and of a scheduled backup. */}}
{{- define "avocado.casEnclaves" -}}
{{ add 512 512 (empty (include "avocado.backupEvery" .) | ternary 0 1024) }}
{{- end }}

{{/* Takes the values. Not empty if the exporter runs. */}}
{{- define "avocado.exporterSecret" -}}
{{ dig "exporter" "inviteSecret" "" .monitoring }}
{{- end }}

{{/* Refuses what a cluster in enclaves cannot do, and names the alternative. */}}
{{- define "avocado.checkEnclaves" }}
{{- $attestation := .attestation }}
{{- $aesmd := $attestation.aesmd | default dict }}
{{- $emulation := $attestation.emulation | default dict }}
{{- if not $attestation.owner }}
{{- fail "attestation.owner must be the fingerprint of the owner's key: run 'avocado owner init --kubernetes NAMESPACE/NAME' on your own machine, and install with the values.yaml that it writes" }}
{{- end }}
{{- if eq $attestation.evidence "emulated" }}
{{- if not $emulation.platformSecret }}
{{- fail "attestation.evidence=emulated needs attestation.emulation.platformSecret: a Secret with the files of the platform folder that 'avocado attest found' makes" }}
{{- end }}
{{- if not $emulation.seccompProfile }}
{{- fail "attestation.evidence=emulated needs attestation.emulation.seccompProfile, because gramine-direct cannot start under RuntimeDefault: name a profile on the hosts that also permits personality(ADDR_NO_RANDOMIZE), or set it to Unconfined" }}
{{- end }}
{{- else if or $emulation.platformSecret $emulation.seccompProfile }}
{{- fail "attestation.emulation has no effect with attestation.evidence=sgx; remove it" }}
{{- else if eq (empty $aesmd.image) (empty $aesmd.hostPath) }}
{{- fail "SGX evidence comes from Intel's quoting service: set either attestation.aesmd.image to run it in each pod, or attestation.aesmd.hostPath to the folder of the hosts' own socket, such as /var/run/aesmd" }}
{{- end }}
{{- if .nodePods.runtimeClassName }}
{{- fail "nodePods.runtimeClassName does not go with attestation: enclaves need the host's SGX device, and Avocado cannot attest a confidential container. Remove it, or use measured guests (docs/operate/guests.md)" }}
{{- end }}
{{- if ne (toJson .users) `{"default":{"all":true}}` }}
{{- fail "users does not go with attestation, because Kubernetes would know the passwords. Remove it; the owner runs 'avocado client add' and 'avocado client revoke' instead" }}
{{- end }}
{{- if or .restore.from .restore.keySecret }}
{{- fail "restore does not go with attestation, because Kubernetes would hold the recovery key. Remove it; the owner runs 'avocado restore' instead" }}
{{- end }}
{{- if .holdLevel }}
{{- fail "holdLevel does not go with attestation, because only the owner can hold the format level. Remove it; the owner runs 'avocado upgrade --hold' instead" }}
{{- end }}
{{- if .service.extraNames }}
{{- fail "service.extraNames does not go with attestation, because the owner's policy names the gateways. Remove it; the owner gives the names to 'avocado owner init --gateway' or 'avocado gateway on' instead" }}
{{- end }}
{{- if gt (include "avocado.bytes" .gateway.memory | int64) 536870912 }}
{{- fail "gateway.memory must be at most 512Mi with attestation, which is a quarter of the gateway's enclave" }}
{{- end }}
{{- if and .monitoring.prometheusRule (not (include "avocado.exporterSecret" .)) }}
{{- fail "monitoring.prometheusRule needs the exporter, because enclaves serve no metrics: set monitoring.exporter.inviteSecret to a Secret with the invite that 'avocado client add monitor status:' prints" }}
{{- end }}
{{- end }}
