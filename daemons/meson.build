# How a daemon attests itself; the gateway links it, too.
enroll_deps = [control_dep, evidence_dep, https_dep, las_dep, pki_dep, port_dep, os_net_dep, jansson, openssl, threads]
enroll_lib = static_library('enroll', files(
    'enroll/acl_json.c',
    'enroll/las_address.c',
    'enroll/las_ask.c',
    'enroll/las_enclave.c',
    'enroll/private.c',
    'enroll/prove.c',
), dependencies: enroll_deps)
enroll_dep = declare_dependency(link_with: enroll_lib, dependencies: enroll_deps)

avocadod_deps = [enroll_dep, host_dep, shard_dep, config_dep]
avocadod_lib = static_library('avocadod', files(
    'replica/admission.c',
    'replica/alarms.c',
    'replica/cas_bridge.c',
    'replica/disk.c',
    'replica/disk_files.c',
    'replica/disk_guard.c',
    'replica/disk_health.c',
    'replica/disk_load.c',
    'replica/disk_marks.c',
    'replica/disk_writer.c',
    'replica/join.c',
    'replica/leave.c',
    'replica/mesh.c',
    'replica/news.c',
    'replica/node.c',
    'replica/workers.c',
    'replica/node_dpdk.c',
    'replica/node_watch.c',
    'replica/node_metrics.c',
    'replica/node_quota.c',
    'replica/renewal.c',
    'replica/renewal_report.c',
    'replica/renewal_time.c',
    'replica/report.c',
    'replica/report_queue.c',
    'replica/shard_memory.c',
    'replica/standing.c',
    'replica/streams.c',
    'replica/witness.c',
    'replica/worker_load.c',
), dependencies: avocadod_deps)
avocadod_dep = declare_dependency(link_with: avocadod_lib, dependencies: avocadod_deps)

resolver_lib = static_library('resolver', 'resolver/resolver.c', dependencies: client_dep)
resolver_dep = declare_dependency(link_with: resolver_lib, dependencies: client_dep)

programs += {
    'avocadod': {
        'sources': files('replica/avocadod.c'),
        'dependencies': [daemon_gcm_dep, avocadod_dep],
    },
    'avocadod-enclave': {
        'sources': files('replica/avocadod.c', 'replica/enclave_omissions.c'),
        'dependencies': [static_gcm_dep, avocadod_dep],
    },
    'avocado-cas': {
        'sources': [wiping_heap, files(
            'cas/avocado-cas.c',
            'cas/ca_file.c',
            'cas/cas_conns.c',
            'cas/cas_evidence.c',
            'cas/cas_founding.c',
            'cas/cas_guest.c',
            'cas/cas_home.c',
            'cas/cas_http.c',
            'cas/cas_lanes.c',
            'cas/cas_metrics.c',
            'cas/cas_resolver.c',
            'cas/cas_tls.c',
            'cas/own_tee.c',
        )],
        'dependencies': [daemon_gcm_dep, cas_dep, enroll_dep, libevent_extra, libevent_openssl],
    },
    'avocado-resolver': {
        'sources': files('resolver/avocado-resolver.c'),
        'dependencies': [daemon_gcm_dep, resolver_dep, port_dep, os_dep],
    },
    'avocado-las': {
        'sources': [wiping_heap, files('las/avocado-las.c', 'las/las_peer.c', 'las/las_serve.c')],
        'dependencies': [enroll_dep],
    },
}
