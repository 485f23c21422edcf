test('port', executable('test_port', 'test_port.c', include_directories: root,
    link_args: ['-Wl,--wrap=munmap'], dependencies: [port_dep, check_dep, openssl, cmocka, threads]),
    suite: 'unit')
test('sandbox', executable('test_sandbox', 'test_sandbox.c', include_directories: root,
    dependencies: [port_dep, check_dep, cmocka, threads]), suite: 'unit')
