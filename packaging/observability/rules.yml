# SPDX-License-Identifier: Apache-2.0
# docs/operate/operations.md says what to do about each alert.
groups:
  - name: avocado
    rules:
      - record: avocado:host_memory:ratio
        expr: max without (shard) (avocado_store_host_used / avocado_store_host_limit)
      - record: avocado:enclave_memory:ratio
        expr: max without (shard) (avocado_shard_enclave_used / avocado_shard_enclave_limit)
      - record: avocado:certificate:days_left
        expr: (avocado_node_certificate_until - time()) / 86400
      - record: avocado:collateral:days_left
        expr: (avocado_cas_collateral_until - time()) / 86400
      - record: avocado:backup:age_seconds
        expr: time() - avocado_cas_backup_at
      - record: avocado:failed_operations:rate5m
        expr: >-
          sum without (shard) (rate(avocado_abd_unavailable_total[5m]) +
          rate(avocado_abd_indeterminate_total[5m]) +
          rate(avocado_shard_requests_no_room_total[5m]))
      - record: avocado:write_seconds:p99
        expr: >-
          histogram_quantile(0.99, sum without (shard)
          (rate(avocado_latency_write_seconds_bucket[5m])))
      - record: avocado:gateway_read_seconds:p99
        expr: histogram_quantile(0.99, rate(avocado_gateway_read_seconds_bucket[5m]))
      - record: avocado:gateway_write_seconds:p99
        expr: histogram_quantile(0.99, rate(avocado_gateway_write_seconds_bucket[5m]))
      # No daemon answers, or no node does any more. A CAS that answers knows better.
      - record: avocado:cluster_down
        expr: >-
          (max by (job) (up{job=~"avocado.*"}) == 0 or max by (job) (avocado_up) == 0 or
          (max by (job) (max_over_time(avocado_node_ready[1d])) unless
          max by (job) (avocado_node_ready))) unless max by (job) (avocado_cas_condition)

      - alert: AvocadoClusterDown
        expr: avocado:cluster_down
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No node and no CAS of {{ $labels.job }} answers, or its exporter is down.

      - alert: AvocadoDaemonDown
        expr: (up{job=~"avocado.*"} == 0 or avocado_up == 0) unless on (job) avocado:cluster_down
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.node }}Node {{ . }}{{ else }}A daemon at {{ $labels.instance }}{{ end }}
            does not answer.

      - alert: AvocadoExporterFailing
        expr: avocado_exporter_ok == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The exporter at {{ $labels.instance }} lacks figures, so some alerts cannot fire.

      - alert: AvocadoDegraded
        expr: max by (job) (avocado_cas_condition) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Some keys lack a replica.

      - alert: AvocadoZoneAtRisk
        expr: max by (job, zone) (avocado_zone_slots_at_risk) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The loss of this zone would stop some keys.

      - alert: AvocadoNoMajority
        expr: >-
          min by (job) (avocado_node_slots_unserved) > 0 or max by (job) (avocado_cas_condition)
          == 2
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Some keys have no majority, and are not served.

      - alert: AvocadoDataLost
        expr: max by (job) (avocado_cas_condition) == 3
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: A majority has lost its memory.

      - alert: AvocadoDivergence
        expr: avocado_abd_divergences_total > 0
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} has met different values under one tag.

      - alert: AvocadoTampering
        expr: avocado_store_integrity_failures_total + avocado_store_pages_lost_total > 0
        labels: {severity: critical}
        annotations:
          summary: The host of node {{ $labels.node }} has changed sealed data.

      - alert: AvocadoForgedDatagrams
        expr: rate(avocado_rpc_auth_failed_total[5m]) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} receives datagrams that do not authenticate.

      - alert: AvocadoMemoryShort
        expr: >-
          avocado:host_memory:ratio > 0.8 unless
          (avocado_node_evicts == 1 unless max without (shard) (avocado_abd_eviction_blocked) > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} uses more than 80 % of its host memory.

      - alert: AvocadoGroupsWithoutMemory
        expr: avocado_node_slots_lacking > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} has no enclave memory for some of its groups.

      - alert: AvocadoDiskFilling
        expr: >-
          avocado_disk_left_bytes / avocado_disk_size_bytes < 0.2 or
          (predict_linear(avocado_disk_left_bytes[1h], 4 * 3600) < 0 and
          avocado_disk_left_bytes / avocado_disk_size_bytes < 0.6)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The disk of node {{ $labels.node }} is 80 % full, or will be full in four hours.

      - alert: AvocadoDiskFull
        expr: avocado_disk_full == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} has disk space only for reads and deletes.

      - alert: AvocadoJournalLost
        expr: avocado_disk_journal_lost == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} has lost its journal, and has its data only in memory.

      - alert: AvocadoJournalRewritten
        expr: avocado_disk_journal_rewritten == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Something has deleted, replaced or hidden the journal of node {{ $labels.node }}.

      - alert: AvocadoCasStateLost
        expr: avocado_cas_state_lost == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A member of the CAS has lost its files, and cannot write them again.

      - alert: AvocadoCasStateRewritten
        expr: avocado_cas_state_rewritten == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Something has deleted, replaced or hidden the files of a member of the CAS.

      - alert: AvocadoClonedMachine
        expr: avocado_cas_claimants > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A machine has the key of a node that runs, or may run, elsewhere.

      - alert: AvocadoDiskSlow
        expr: avocado_disk_slow == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The disk of node {{ $labels.node }} stalls in writes and flushes.

      - alert: AvocadoOpenCommit
        expr: avocado_abd_oldest_stage_ms > 5000
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A commit at node {{ $labels.node }} waits for a majority to store it.

      - alert: AvocadoCopyStalled
        expr: >-
          avocado_node_copying == 1 and rate(avocado_node_copied_keys_total[5m]) == 0
          unless rate(avocado_node_compared_keys_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} copies, and makes no progress.

      - alert: AvocadoOperationsFail
        expr: avocado:failed_operations:rate5m > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Operations fail at node {{ $labels.node }}.

      - alert: AvocadoWritesSlow
        expr: avocado:write_seconds:p99 > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: One write in a hundred takes more than 50 ms at node {{ $labels.node }}.

      # The CAS does not know how many gateway guests there should be, so the last day tells.
      - alert: AvocadoNoGateway
        expr: >-
          (max by (job) (avocado_cas_gateways) > 0 or
          (max by (job) (max_over_time(avocado_gateways_attested[1d])) > 0 and
          max by (job) (avocado_gateways_attested) == 0)) and
          max by (job) (avocado_cas_gateways_serving) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: None of the cluster's gateways serves Redis clients; avocado status says why.

      - alert: AvocadoGatewayDown
        expr: >-
          (max by (job) (avocado_cas_gateways_serving) > 0) < max by (job) (avocado_cas_gateways)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Only {{ $value }} of the cluster's gateways serve; avocado status says why.

      - alert: AvocadoGatewaySilent
        expr: avocado_cas_gateways_silent > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A gateway hangs, has crashed or is cut off; avocado status names it.

      - alert: AvocadoGatewayLagging
        expr: avocado_cas_gateways_lagging > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The nodes refuse a gateway that has missed a change of access rights.

      - alert: AvocadoAccessLogNotWritten
        expr: avocado_cas_gateways_not_logging > 0 or avocado_gateway_access_log_delay_ms > 5000
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A gateway cannot write the access log; avocado status names it.

      - alert: AvocadoGatewayCommandsFail
        expr: >-
          rate(avocado_gateway_commands_unavailable_total[5m]) +
          rate(avocado_gateway_commands_indeterminate_total[5m]) > 0.1 or
          rate(avocado_gateway_commands_no_room_total[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Commands fail at the gateway {{ or $labels.gateway $labels.instance }}.

      - alert: AvocadoGatewaySlow
        expr: avocado:gateway_read_seconds:p99 > 0.05 or avocado:gateway_write_seconds:p99 > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            One read in a hundred takes more than 50 ms, or one write 100 ms, at the gateway
            {{ or $labels.gateway $labels.instance }}.

      - alert: AvocadoGatewayFull
        expr: rate(avocado_gateway_connections_refused_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The gateway {{ or $labels.gateway $labels.instance }} refuses connections beyond its limit.

      - alert: AvocadoGatewayOverloaded
        expr: rate(avocado_gateway_commands_overloaded_total[1m]) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            The gateway {{ or $labels.gateway $labels.instance }} refuses commands that have waited too long. Start
            another gateway, or raise --memory if connections wait for memory.

      # The rate of the queue time is the average number of connections that wait.
      - alert: AvocadoGatewayQueueing
        expr: rate(avocado_gateway_queue_time_ms_total[5m]) / 1000 > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            Connections keep waiting at the gateway {{ or $labels.gateway $labels.instance }}. Raise --memory if they
            wait for memory; otherwise give the gateway or the nodes more processor time.

      - alert: AvocadoGatewayMemoryShort
        expr: avocado_gateway_buffer_bytes / avocado_gateway_buffer_limit > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The gateway {{ or $labels.gateway $labels.instance }} uses more than 90 % of its memory. Find the user in
            avocado console and its connections with CLIENT LIST, or raise --memory.

      - alert: AvocadoGatewayClockWrong
        expr: avocado_gateway_clock_error_ms > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The clock of the gateway {{ or $labels.gateway $labels.instance }} disagrees with the nodes' clocks.

      - alert: AvocadoNodeRestarts
        expr: changes(avocado_node_incarnation[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} keeps starting anew.

      - alert: AvocadoCertificateEnds
        expr: >-
          avocado_node_certificate_until - time() < (avocado_node_certificate_until -
          avocado_node_certificate_issued) / 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} has not renewed its certificate.

      - alert: AvocadoCollateralEnds
        expr: avocado:collateral:days_left < 3
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Collateral has less than three days left.

      - alert: AvocadoBackupOverdue
        expr: avocado_cas_backup_overdue == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The last good backup is too old.

      - alert: AvocadoBackupFailing
        expr: avocado_cas_backup_failing == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A scheduled backup cannot be taken, stored or checked.

      - alert: AvocadoRecoveryNeeded
        expr: avocado_recovery_needed == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The CAS has lost its state. The owner must run 'avocado recover'.

      - alert: AvocadoCasDegraded
        expr: avocado_cas_voters_live < avocado_cas_voters or avocado_cas_voters == 2 or avocado_cas_has_quorum == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A member of the CAS is silent or was removed, or it has no quorum.

      - alert: AvocadoDiskRefused
        expr: avocado_cas_disks_refused > 0
        labels: {severity: warning}
        annotations:
          summary: The disk of a durable node was old, damaged or missing when it returned.

      - alert: AvocadoOldDiskServed
        expr: avocado_cas_disks_data_lost == 1
        labels: {severity: critical}
        annotations:
          summary: The cluster has returned from an old disk, and acknowledged writes may be missing.

      # A cluster without any member in a TEE is in software mode on purpose.
      - alert: AvocadoNotProtected
        expr: avocado_part_protected == 0 and on (job, instance) avocado_member_protected == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The cluster runs in TEEs, but this part is open to a host: {{ $labels.part }}.'

      - alert: AvocadoEmergency
        expr: avocado_cas_emergency == 1
        labels: {severity: warning}
        annotations:
          summary: Machines may join by wider rules.

      - alert: AvocadoFirmwareAnnounced
        expr: avocado_cas_firmware_announced == 1
        labels: {severity: warning}
        annotations:
          summary: 'Intel will demote the firmware of {{ $labels.program }}.'

      - alert: AvocadoFirmwareRefused
        expr: avocado_cas_firmware_refused == 1
        labels: {severity: critical}
        annotations:
          summary: 'The policy refuses the firmware of {{ $labels.program }}, which cannot restart.'

      - alert: AvocadoProgramNotAccepted
        expr: avocado_cas_program_unfit == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The policy no longer accepts {{ $labels.program }}, which still has access.'
