foreach name : ['cluster_dir', 'doctor', 'histogram', 'node_process', 'node_report', 'options', 'pace', 'policy_edit', 'records', 'room', 'sigstruct', 'workload']
    test('tools-' + name, executable('test_tools_' + name, 'test_@0@.c'.format(name),
        include_directories: root, dependencies: [tools_dep, check_dep, cmocka]), suite: 'unit')
endforeach
test('watch', executable('test_watch', 'test_watch.c',
    dependencies: [tools_dep, replica_dep, daemon_log, check_dep, cmocka]), suite: 'unit')
test('tools-backup', executable('test_tools_backup', 'test_backup.c', '../../tools/backup_file.c',
    '../../tools/sealed_file.c', dependencies: [tools_dep, check_dep, cmocka]), suite: 'unit')
