test('gateway-indexes', executable('test_gateway_indexes', 'test_indexes.c', dependencies: gateway_rig_dep), suite: 'unit')
