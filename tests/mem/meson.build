foreach name : ['heap', 'heap_movable']
    test(name, executable('test_' + name, 'test_@0@.c'.format(name), include_directories: root,
        dependencies: [mem_dep, check_dep, cmocka]), suite: 'unit')
endforeach
test('shard_memory', executable('test_shard_memory', 'test_shard_memory.c', '../../daemons/replica/shard_memory.c',
    include_directories: root, link_args: '-Wl,--wrap=access', dependencies: [mem_dep, config_dep, check_dep, cmocka]), suite: 'unit')
