abd_world_dep = declare_dependency(link_with: static_library('abd_world', 'abd_world.c', 'collect_world.c',
    include_directories: root, dependencies: [planted_dep, cmocka]))
foreach name : ['abd', 'abd_backlog', 'abd_batch', 'abd_eviction', 'abd_expiry', 'abd_faults', 'abd_flush', 'abd_lost', 'abd_members', 'abd_notes', 'abd_pace', 'abd_rest', 'abd_rmw', 'abd_sync', 'abd_write']
    test(name, executable('test_' + name, 'test_@0@.c'.format(name),
        include_directories: root, dependencies: [abd_world_dep, planted_dep, check_dep, cmocka]), timeout: 300,
        suite: name == 'abd_eviction' ? ['unit', 'slow'] : 'unit')
endforeach

foreach name : ['abd_collect', 'abd_collect_ends', 'abd_collect_loss',
    'abd_convoy', 'abd_damage', 'abd_direct', 'abd_fate', 'abd_once', 'abd_stage_timers',
    'abd_years']
    test(name, executable('test_' + name, 'test_@0@.c'.format(name),
        include_directories: root, dependencies: [abd_world_dep, planted_dep, check_dep, cmocka]), suite: 'unit')
endforeach
