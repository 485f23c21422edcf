store_fixture = static_library('store_fixture', 'fixture.c', include_directories: root,
    dependencies: store_dep)
store_fixture_dep = declare_dependency(link_with: store_fixture, include_directories: root,
    dependencies: store_dep)

foreach name : ['model', 'attack', 'memory', 'arena', 'page', 'parts', 'churn', 'cache', 'loan',
        'burst', 'run', 'contract', 'evict', 'fill', 'count', 'large']
    test('store-' + name, executable('test_store_' + name, 'test_store_@0@.c'.format(name),
        include_directories: root, dependencies: [store_fixture_dep, check_dep, cmocka, libm]), timeout: 120,
        suite: name in ['churn', 'page', 'run'] ? ['unit', 'slow'] : 'unit')
endforeach

executable('bench_store', 'bench_store.c', include_directories: root,
    dependencies: [store_fixture_dep, check_dep, libm])
executable('bench_memory', 'bench_memory.c', include_directories: root,
    dependencies: [store_dep, check_dep])
executable('bench_paging', 'bench_paging.c', include_directories: root,
    dependencies: [store_fixture_dep, check_dep, libm])
