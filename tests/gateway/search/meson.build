test('gateway-search-library', executable('test_search_library', 'test_examples.c', 'test_properties.c',
    '../../../fuzz/fakes/search_rig.c', include_directories: root, dependencies: [gateway_dep, check_dep, cmocka]),
    suite: 'unit')
