test('host', executable('test_host', 'test_host.c', include_directories: root,
    dependencies: [host_dep, check_dep, cmocka]), suite: 'unit')
test('worker-ports', executable('test_worker_ports', 'test_worker_ports.c', include_directories: root,
    dependencies: [host_dep, check_dep, cmocka]), suite: 'unit')
test('crew', executable('test_crew', 'test_crew.c', include_directories: root,
    dependencies: [host_dep, check_dep, cmocka]), suite: 'unit')
test('shm', executable('test_shm', 'test_shm.c', include_directories: root,
    dependencies: [shm_dep, check_dep, cmocka]), suite: 'unit')
test('refusals', executable('test_refusals', 'test_refusals.c', include_directories: root,
    dependencies: [host_dep, check_dep, cmocka]), suite: 'unit')
test('streams', executable('test_streams', 'test_streams.c', include_directories: root,
    dependencies: [host_dep, check_dep, cmocka, libevent]), suite: 'unit')
test('dpdk-options', executable('test_dpdk_options', 'test_dpdk_options.c', include_directories: root,
    dependencies: [host_dep, check_dep, cmocka]), suite: 'unit')
# DPDK keeps for ever what LeakSanitizer misses; it is in the gcc build only.
if libdpdk.found() and not sanitized
    test('dpdk', executable('test_dpdk', 'test_dpdk.c', include_directories: root,
        dependencies: [dpdk_dep, check_dep, cmocka]), suite: 'unit', is_parallel: false)
elif not libdpdk.found()
    test('dpdk', find_program('sh'), args: ['-c', 'echo "built without DPDK: scripts/packages dpdk"; exit 77'],
        suite: 'unit')
endif
