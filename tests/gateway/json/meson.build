test('gateway-json', executable('test_gateway_json', 'test_json.c', dependencies: gateway_rig_dep), suite: 'unit')
