test('ring', executable('test_ring', 'test_ring.c', include_directories: root,
    dependencies: [boundary_dep, check_dep, cmocka]), suite: 'unit')
test('hostile-host', executable('test_hostile_host', 'test_hostile_host.c', include_directories: root,
    dependencies: [host_dep, shard_dep, check_dep, cmocka, threads]), suite: 'unit')
test('handover', executable('test_handover', 'test_handover.c', include_directories: root,
    dependencies: [host_dep, check_dep, cmocka]), suite: 'unit')
test('enclave-ring', executable('test_enclave_ring', 'test_enclave_ring.c', include_directories: root,
    link_args: ['-Wl,--wrap=clock_gettime', '-Wl,--wrap=write', '-Wl,--wrap=sched_yield'],
    dependencies: [host_dep, check_dep, cmocka, threads]), suite: 'unit')
