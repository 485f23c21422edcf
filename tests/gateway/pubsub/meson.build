test('gateway-pubsub', executable('test_gateway_pubsub', 'test_pubsub.c', dependencies: gateway_rig_dep), suite: 'unit')
