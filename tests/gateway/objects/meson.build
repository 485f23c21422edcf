test('gateway-object', executable('test_gateway_object', 'test_object.c', '../../../fuzz/object_store.c',
    include_directories: root, dependencies: [gateway_dep, check_dep, cmocka]), suite: 'unit')
