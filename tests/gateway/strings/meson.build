test('gateway-hyperloglog', executable('test_gateway_hyperloglog', 'test_hyperloglog.c',
    dependencies: gateway_rig_dep), suite: 'unit')
