test('gateway-numbers', executable('test_gateway_numbers', 'test_numbers.c',
    dependencies: gateway_rig_dep), suite: 'unit')
