daemon_log_lib = static_library('daemon-log', 'log.c', 'notify.c', include_directories: root)
daemon_begin_lib = static_library('daemon-begin', 'begin.c', include_directories: root)
daemon_begin = declare_dependency(link_with: daemon_begin_lib)
daemon_log = declare_dependency(link_with: daemon_log_lib)
daemon_metrics = declare_dependency(dependencies: [daemon_log, jansson, libevent, openssl],
    link_with: static_library('daemon-metrics', 'http_get.c', 'metrics.c', 'metrics_port.c',
        include_directories: root, dependencies: [jansson, libevent, openssl]))
prove_lib = static_library('prove', 'prove.c', 'las_address.c', 'las_ask.c', 'las_enclave.c', 'join.c', 'renewal.c',
    'renewal_time.c', 'disk.c', 'disk_files.c', 'witness.c', include_directories: root,
    dependencies: [control_dep, evidence_dep, https_dep, las_dep, pki_dep, probe_dep, jansson, openssl, threads])
prove_dep = declare_dependency(link_with: prove_lib, include_directories: root,
    dependencies: [control_dep, evidence_dep, https_dep, las_dep, pki_dep, daemon_log, jansson, openssl])
avocadod_objects = static_library('avocadod-objects', 'alarms.c', 'cas_bridge.c', 'leave.c', 'mesh.c', 'news.c', 'node.c', 'node_watch.c', 'standing.c', 'streams.c', 'report.c', 'report_queue.c',
    include_directories: root, dependencies: [host_dep, shard_dep, port_dep, config_dep, control_dep,
    libevent, jansson, openssl, daemon_log, prove_dep])
programs += {
    'avocadod': {
        'sources': files('avocadod.c'),
        'dependencies': [declare_dependency(link_with: avocadod_objects), host_dep, shard_dep,
            port_dep, config_dep, control_dep, quota_dep, libevent, jansson, openssl, daemon_begin, daemon_metrics, prove_dep, threads],
    },
    'avocado-cas': {
        'sources': [files('avocado-cas.c', 'ca_file.c', 'caretaker.c', 'cas_conns.c', 'cas_home.c', 'cas_http.c', 'cas_lanes.c', 'cas_metrics.c', 'cas_tls.c', 'private.c'), wiping_heap],
        'dependencies': [cas_dep, client_dep, https_dep, port_dep, prove_dep, threads, daemon_begin, daemon_metrics, libevent, libevent_extra,
            libevent_openssl, jansson, openssl],
    },
    'avocado-las': {
        'sources': [files('avocado-las.c', 'las_peer.c', 'las_serve.c', 'private.c'), wiping_heap],
        'dependencies': [prove_dep, port_dep, daemon_begin, daemon_metrics, libevent, jansson, openssl],
    },
}
programs += {
    'avocado-hostd': {
        'sources': files('hostd.c', 'hostd_streams.c'),
        'dependencies': [host_dep, daemon_begin, daemon_metrics, libevent, threads],
    },
}
