foreach name : ['doctor', 'node_report', 'records', 'sigstruct', 'watch']
    test('cli-' + name, executable('test_' + name, 'test_@0@.c'.format(name),
        dependencies: [cli_dep, replica_dep, check_dep, cmocka]), suite: 'unit')
endforeach
