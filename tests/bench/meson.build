foreach name : ['histogram', 'pace', 'workload']
    test('bench-' + name, executable('test_' + name, 'test_@0@.c'.format(name),
        dependencies: [bench_dep, check_dep, cmocka]), suite: 'unit')
endforeach
test('bench-protocols', executable('test_protocols', 'test_protocols.c',
    dependencies: [peers_dep, check_dep, cmocka]), suite: 'unit')
