test('journal', executable('test_journal', 'test_journal.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'unit')
