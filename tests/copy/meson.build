test('copy', executable('test_copy', 'test_copy.c', include_directories: root,
    dependencies: [abd_world_dep, planted_dep, check_dep, cmocka]), suite: 'unit')
test('copy-beside', executable('test_copy_beside', 'test_copy_beside.c',
    include_directories: root, dependencies: [abd_world_dep, planted_dep, check_dep, cmocka]), suite: 'unit')
test('copy-ranges', executable('test_copy_ranges', 'test_copy_ranges.c',
    include_directories: root, dependencies: [abd_world_dep, planted_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
