foreach name : ['courtesy', 'options', 'quota', 'udp_batch']
    test('os-' + name, executable('test_' + name, 'test_@0@.c'.format(name),
        dependencies: [os_dep, udp_batch_dep, check_dep, cmocka]), suite: 'unit')
endforeach
