rpc_sources = files(
    'rpc.c',
    'rpc_call.c',
    'rpc_client.c',
    'rpc_congestion.c',
    'rpc_frag.c',
    'rpc_hold.c',
    'rpc_mtu.c',
    'rpc_packet.c',
    'rpc_path.c',
    'rpc_prefetch.c',
    'rpc_ranges.c',
    'rpc_reassembly.c',
    'rpc_replay.c',
    'rpc_serve.c',
    'rpc_session.c',
    'rpc_timer.c',
    'rpc_transmit.c',
)
rpc_lib = static_library('rpc', rpc_sources,
    build_by_default: server, include_directories: root, c_args: hot_args + archive_plant_args)
rpc_dep = declare_dependency(link_with: rpc_lib, include_directories: root,
    dependencies: [wire_dep, mem_dep, crypto_dep, common_dep])
