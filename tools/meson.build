# What the programs are made of, so that tests can reach it.
tools_lib = static_library('tools', files('bench.c', 'bench_avocado.c', 'bench_history.c', 'bench_html.c', 'bench_merge.c', 'bench_ops.c', 'bench_pace.c',
    'bench_progress.c', 'bench_report.c', 'bench_team.c', 'bench_txn.c', 'bench_txn_work.c', 'bench_worker.c', 'bench_workload.c', 'cas_link.c', 'certificates.c', 'cli.c', 'cli_missing.c', 'cluster_dir.c',
    'detach.c', 'doctor.c', 'doctor_dpdk.c', 'doctor_files.c', 'doctor_process.c', 'durable.c', 'escape.c', 'found.c', 'histogram.c', 'lines.c',
    'node_process.c', 'node_report.c', 'node_words.c', 'odd_keys.c', 'options.c', 'ports.c', 'records.c', 'room.c', 'sigstruct.c', 'slurp.c', 'status_connections.c', 'status_memory.c', 'status_services.c',
    'policy_edit.c', 'supervisor_call.c', 'transfer.c', 'utf.c', 'watch_alarms.c', 'watch_view.c'), port_secret,
    include_directories: root, c_args: libdir_arg, dependencies: [attest_dep, client_dep, crypto_dep, evidence_dep, https_dep, login_dep, pki_dep, quota_dep, register_dep,
    jansson, openssl, threads, libm, dl])
tools_dep = declare_dependency(link_with: tools_lib, include_directories: root,
    dependencies: [attest_dep, client_dep, crypto_dep, evidence_dep, https_dep, login_dep, pki_dep, quota_dep, register_dep, jansson, openssl, threads, libm])

# Explains evidence and verdicts to people. It is a library of its own for the fuzzer.
explain_lib = static_library('explain', 'attest_explain.c', 'attest_explain_verdict.c',
    'attest_sheet.c', include_directories: root, dependencies: attest_dep)
explain_dep = declare_dependency(link_with: explain_lib, dependencies: attest_dep)

console_files = custom_target(output: 'console_files.c', capture: true,
    input: files('console/index.html', 'console/console.css', 'console/console.js', 'console/dom.js',
        'console/plot.js', 'console/icon.svg'),
    command: [python, files('console/embed.py'), '@INPUT@'])
watch_dep = declare_dependency(dependencies: daemon_metrics, sources: [console_files,
    files('cmd_console.c', 'cmd_top.c', 'screen.c', 'watch.c')])

programs += {
    'avocado': {
        'sources': files('avocado.c', 'cmd_attest.c', 'cmd_attest_fetch.c', 'cmd_attest_files.c',
            'cmd_attest_found.c', 'cmd_data.c', 'cmd_del.c', 'cmd_doctor.c', 'cmd_down.c', 'cmd_import.c',
            'cmd_measure.c', 'cmd_member.c', 'cmd_multi.c', 'cmd_policy.c', 'cmd_renew.c', 'cmd_restart.c', 'cmd_rmw.c',
            'cmd_expire.c', 'terms.c', 'cmd_scan.c', 'cmd_status.c', 'cmd_txn.c', 'snapshot.c', 'txn_script.c',
            'cmd_up.c', 'found_measure.c', 'supervisor.c', 'supervisor_ask.c', 'supervisor_cas.c',
            'supervisor_link.c', 'supervisor_renew.c', 'supervisor_service.c', 'up_gateway.c', 'up_processes.c', 'up_running.c', 'up_wishes.c',
            'cmd_upgrade.c', 'release.c', 'roll.c', 'upgrade_cas.c', 'upgrade_journal.c', 'upgrade_processes.c',
            'cmd_quorum.c', 'cmd_recover.c', 'machine_seat.c', 'recover_folder.c', 'recover_keys.c',
            'cmd_init.c', 'cmd_invite.c', 'cmd_join.c', 'cmd_login.c', 'invite.c', 'machine.c', 'machine_cas.c',
            'machine_node.c', 'machine_orders.c', 'machine_replica.c', 'machine_ready.c', 'machine_run.c', 'owner.c', 'service.c', 'supervision.c', 'status_health.c',
            'backup_chain.c', 'backup_file.c', 'backup_scan.c', 'backup_schedule.c', 'backup_take.c',
            'cmd_backup.c', 'cmd_restore.c', 'durable_policy.c', 'sealed_file.c',
            'machine_programs.c', 'remote.c', 'remote_roll.c',
            'launch_snp.c', 'launch_tdx.c', 'measure_guest.c', 'ovmf.c',
            'cmd_policy_explain.c', 'cas_trust.c', 'cmd_verify.c', 'verify_files.c'),
        'dependencies': [cas_dep, explain_dep, evidence_dep, tools_dep, daemon_log, daemon_metrics, watch_dep, probe_dep],
    },
    'avocado-bench': {
        'sources': files('bench_main.c'),
        'dependencies': [tools_dep],
    },
}
