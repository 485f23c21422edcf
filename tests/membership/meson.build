test('register', executable('test_register', 'test_register.c', include_directories: root,
    dependencies: [membership_dep, check_dep, cmocka]), suite: 'unit')
test('keeping', executable('test_keeping', 'test_keeping.c', '../../sim/known_processes.c',
    include_directories: root,
    dependencies: [membership_dep, check_dep, cmocka]), suite: 'unit')
test('healing', executable('test_healing', 'test_healing.c', include_directories: root,
    dependencies: [membership_dep, check_dep, cmocka]), suite: 'unit')
foreach name : ['groups', 'moves', 'splits', 'worlds', 'zones']
    test('register-' + name, executable('test_register_' + name, 'test_register_@0@.c'.format(name),
        include_directories: root, dependencies: [membership_dep, check_dep, cmocka]), suite: 'unit')
endforeach
test('ledger', executable('test_ledger', 'test_ledger.c', include_directories: root,
    dependencies: [membership_dep, check_dep, cmocka]), suite: 'unit')
