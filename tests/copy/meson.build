test('copy', executable('test_copy', 'test_copy.c', '../abd/abd_world.c', include_directories: root,
    dependencies: [planted_dep, check_dep, cmocka]), suite: 'unit')
test('copy-beside', executable('test_copy_beside', 'test_copy_beside.c', '../abd/abd_world.c', '../abd/collect_world.c',
    include_directories: root, dependencies: [planted_dep, check_dep, cmocka]), suite: 'unit')
test('copy-ranges', executable('test_copy_ranges', 'test_copy_ranges.c', '../abd/abd_world.c',
    include_directories: root, dependencies: [planted_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
