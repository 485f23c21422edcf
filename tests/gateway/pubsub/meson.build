test('gateway-pubsub', executable('test_gateway_pubsub', 'test_pubsub.c', dependencies: gateway_rig_dep), suite: 'unit')
test('gateway-slow-readers', executable('test_gateway_slow_readers', 'test_slow_readers.c', dependencies: gateway_rig_dep),
    suite: 'unit')
