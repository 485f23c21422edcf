foreach name : ['blocking', 'lists', 'streams']
    test('gateway-' + name, executable('test_gateway_' + name, 'test_' + name + '.c',
        dependencies: gateway_rig_dep), suite: 'unit')
endforeach
