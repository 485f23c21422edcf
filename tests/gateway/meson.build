test('gateway-engine', executable('test_gateway_engine', 'test_engine.c', '../../fuzz/gateway_rig.c',
    include_directories: root, dependencies: [gateway_dep, check_dep, cmocka]), suite: 'unit')
test('gateway-manual', executable('gateway_manual', 'manual.c', include_directories: root,
    dependencies: [gateway_dep, check_dep]), args: files('../../docs/reference/man/avocado-gateway.8'), suite: 'unit')
test('gateway-batches', executable('test_gateway_batches', 'test_batches.c', '../../fuzz/gateway_rig.c',
    include_directories: root, dependencies: [gateway_dep, check_dep, cmocka]), suite: 'unit')
test('gateway-clients', executable('test_gateway_clients', 'test_clients.c', '../../fuzz/gateway_rig.c',
    include_directories: root, dependencies: [gateway_dep, check_dep, cmocka]), suite: 'unit')
