rpc_pair_dep = declare_dependency(link_with: static_library('rpc_pair', 'pair.c', 'link.c',
    include_directories: root, dependencies: [cmocka]))
foreach name : ['rpc', 'rpc_congestion', 'rpc_ends', 'rpc_forged', 'rpc_hold', 'rpc_keys', 'rpc_long', 'rpc_mtu', 'rpc_net', 'rpc_path', 'rpc_replay']
    test(name, executable('test_' + name, ['test_@0@.c'.format(name)],
        include_directories: root, dependencies: [rpc_pair_dep, name in ['rpc_congestion', 'rpc_mtu', 'rpc_path'] ? planted_dep : rpc_dep, check_dep, cmocka]),
        suite: 'unit')
endforeach
executable('bench_rpc', 'bench_rpc.c', include_directories: root,
    dependencies: [rpc_dep, check_dep], build_by_default: false)
benchmark('rpc-echo', executable('bench_echo', 'bench_echo.c', include_directories: root,
    dependencies: [rpc_dep, host_dep, check_dep, threads], build_by_default: false))
