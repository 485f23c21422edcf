test('broker', executable('test_broker', 'test_broker.c', include_directories: root,
    c_args: '-DAVOCADO_PLANTS', dependencies: [planted_dep, check_dep, cmocka]), suite: 'unit', timeout: 300)
