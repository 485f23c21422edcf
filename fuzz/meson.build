# One source per target: fuzz_<name>.c. The corpus is a test in every build, the fuzzer an option.
# A room adds a line {'name': dependencies} here.
# The ring with a reader of shared memory that the fuzzer writes.
ring_fuzz_dep = declare_dependency(include_directories: root, link_with: static_library('ring_fuzz',
    '../boundary/ring.c', include_directories: root, c_args: '-DRING_LOAD64=fuzz_load'))
fuzz_targets = {
    'abd': [abd_dep, copy_dep],
    'access': access_dep,
    'acl': enroll_dep,
    'attest': cli_dep,
    'attest_policy': cli_dep,
    'evidence': evidence_dep,
    'batch_wire': wire_dep,
    'broker': broker_dep,
    'https': https_dep,
    'image': cli_dep,
    'json': gateway_dep,
    'json_pick': https_dep,
    'las': las_dep,
    'cas_guest': declare_dependency(dependencies: [cas_dep, enroll_dep], link_args: '-Wl,--wrap=connect',
        sources: ['../daemons/cas/cas_founding.c', '../daemons/cas/cas_guest.c', '../daemons/cas/cas_home.c']),
    'cas_policy': cas_dep,
    'cluster': config_dep,
    'enroll': [cas_dep, https_dep, login_dep],
    'forward': declare_dependency(sources: ['fakes/gateway_rig.c', 'fakes/gateway_rig_watch.c'], dependencies: gateway_dep),
    'frame': frame_dep,
    'gateway': declare_dependency(sources: ['fakes/gateway_rig.c', 'fakes/gateway_rig_watch.c'], dependencies: gateway_dep),
    'object': declare_dependency(sources: 'fakes/object_store.c', dependencies: gateway_dep),
    'log_wire': gateway_dep,
    'lua': declare_dependency(dependencies: gateway_dep, link_args: '-Wl,--wrap=evaluation_read_ahead'),
    'resp': gateway_dep,
    'control_message': wire_dep,
    'store': store_dep,
    'client_wire': wire_dep,
    'commit_wire': wire_dep,
    'look_wire': wire_dep,
    'bundle_wire': wire_dep,
    'node_cache': client_dep,
    'overwrite_wire': replica_dep,
    'parcel_wire': udp_batch_dep,
    'patch': common_dep,
    'peer_wire': wire_dep,
    'proxy_wire': [os_dep, common_dep],
    'rdb': gateway_dep,
    'records': cli_dep,
    'redis_source': importer_dep,
    'ring': ring_fuzz_dep,
    'search': declare_dependency(sources: 'fakes/search_rig.c', dependencies: gateway_dep),
    's3': admin_dep,
    'socket_ring': declare_dependency(sources: '../gateway/rings/sockets.c', dependencies: host_dep),
    'rpc_frames': wire_dep,
    'rpc_session': rpc_dep,
    'shards_wire': replica_dep,
    'shm': shm_dep,
    'text': [os_core_dep, common_dep],
    'tunnels': declare_dependency(sources: 'fakes/tunnel_clients.c', dependencies: tunnel_dep),
    'view': snapshot_dep,
    'volume': volume_dep,
    'vtpm': attest_dep,
    'watch': [client_core_dep, replica_dep],
}
guest_targets = {
    'event_log': cli_dep,
    'jump_host': declare_dependency(sources: '../cli/cloud/tunnel_udp.c', link_args: '-Wl,--wrap=sendmmsg,--wrap=recvmmsg',
        dependencies: [os_dep, jansson, threads]),
    'lease': lease_dep,
    'place': admin_dep,
}
if libext2fs.found()
    guest_targets += {'ext4': convert_dep}
endif
fuzzers = []
replay_main = static_library('replay_main', 'replay/main.c', include_directories: root)
foreach name, deps : fuzz_targets + guest_targets
    source = (name.endswith('_wire') ? 'wire/' : '') + 'fuzz_@0@.c'.format(name)
    if name in guest_targets
        source = 'guest' / source
    elif name == 'search'
        source = 'search' / source
    endif
    replay = executable('replay_' + name, source, link_whole: replay_main,
        include_directories: root, dependencies: [deps, check_dep])
    test('corpus-' + name, replay, args: [meson.current_source_dir() / 'corpus' / name], suite: 'fuzz')
    if get_option('fuzz')
        fuzzers += executable('fuzz_' + name, source, include_directories: root,
            dependencies: [deps, check_dep], c_args: '-fsanitize=fuzzer', link_args: '-fsanitize=fuzzer')
    endif
endforeach
if get_option('fuzz')
    alias_target('fuzzers', fuzzers)
endif
