test('las', executable('test_las', 'test_las.c', include_directories: root,
    dependencies: [las_dep, check_dep, cmocka]), suite: 'unit')
test('las-enclave', executable('test_las_enclave', 'test_las_enclave.c', '../../daemons/las/las_peer.c', '../../daemons/las/las_serve.c',
    link_args: '-Wl,--wrap=las_in_gramine,--wrap=las_local_report,--wrap=las_egetkey',
    dependencies: [enroll_dep, libevent, threads, check_dep, cmocka]), suite: 'unit', timeout: 120)
