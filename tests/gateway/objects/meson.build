test('gateway-object', executable('test_gateway_object', 'test_object.c', '../../../fuzz/fakes/object_store.c',
    include_directories: root, dependencies: [gateway_dep, check_dep, cmocka]), suite: 'unit')
test('gateway-removed', executable('test_gateway_removed', 'test_removed.c', '../../../fuzz/fakes/object_store.c',
    include_directories: root, dependencies: [gateway_dep, check_dep, cmocka]), suite: 'unit')
test('gateway-tables', executable('test_gateway_tables', 'test_tables.c', '../../../fuzz/fakes/object_store.c',
    include_directories: root, dependencies: [gateway_dep, check_dep, cmocka]), suite: 'unit')
test('gateway-pages', executable('test_gateway_pages', 'test_pages.c', include_directories: root,
    dependencies: [gateway_rig_dep, cmocka]), suite: 'unit')
test('gateway-large-commands', executable('test_gateway_large_commands', 'test_large_commands.c',
    include_directories: root, dependencies: [gateway_rig_dep, cmocka]), suite: 'unit', timeout: 120)
test('gateway-large-strings', executable('test_gateway_large_strings', 'test_large_strings.c',
    include_directories: root, dependencies: [gateway_rig_dep, cmocka]), suite: 'unit')
test('gateway-entry-sorter', executable('test_gateway_entry_sorter', 'test_entry_sorter.c',
    include_directories: root, dependencies: [gateway_dep, check_dep, cmocka]), suite: 'unit')
