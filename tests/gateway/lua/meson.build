test('gateway-lua', executable('test_gateway_lua', 'test_scripts.c', dependencies: gateway_rig_dep),
    suite: 'unit', timeout: 120)
