test('gateway-indexes', executable('test_gateway_indexes', 'test_indexes.c', '../../../fuzz/fakes/gateway_rig.c',
    '../../../fuzz/fakes/gateway_rig_watch.c', include_directories: root,
    dependencies: [planted_dep, check_dep, cmocka]), suite: 'unit')
