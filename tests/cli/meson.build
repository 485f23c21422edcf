foreach name : ['doctor', 'node_report', 'records', 'sigstruct', 'watch']
    test('cli-' + name, executable('test_' + name, 'test_@0@.c'.format(name),
        dependencies: [cli_dep, replica_dep, check_dep, cmocka]), suite: 'unit')
endforeach
test('cli-view', executable('test_view', 'test_view.c', '../cas/cas_world.c',
    dependencies: [cli_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
