executable('bench_replica', 'bench_replica.c', include_directories: root,
    dependencies: [replica_dep, check_dep], build_by_default: false)
operation_cost = executable('operation_cost', 'operation_cost.c', 'cost_gateway.c',
    client_call_sources, forwarding_sources, channels_sources, '../../client/channels/client_channels.c',
    snapshot_sources, '../../client/snapshot/snapshot_scan.c',
    c_args: ['-Dclock_gettime=cost_clock_gettime', '-Dentropy_fill=cost_entropy_fill'],
    include_directories: root, link_with: gateway_driver_lib,
    dependencies: [gateway_dep, replica_dep, client_core_dep, check_dep])
if is_gcc and get_option('buildtype') == 'release' and not sanitized and ipsec_mb.found()
    test('instructions', python, suite: 'cost', timeout: 300, depends: operation_cost,
        args: [files('../../scripts/instructions'), '--check', '--no-build', '--jobs', '1',
            '--build', meson.project_build_root()])
endif
test('replica', executable('test_replica', 'test_replica.c', include_directories: root,
    dependencies: [replica_dep, check_dep, cmocka]), suite: 'unit')
foreach name : ['bundle', 'check', 'commit', 'commit_memory', 'errand', 'follow', 'full', 'look', 'patch',
               'random', 'room', 'view']
    test('replica-' + name, executable('test_replica_' + name, 'test_replica_@0@.c'.format(name), include_directories: root,
        dependencies: [name in ['check', 'full', 'room'] ? planted_dep : replica_dep, check_dep, cmocka]), timeout: 120,
        suite: name == 'full' ? ['unit', 'slow'] : 'unit')
endforeach
test('overwrite-table', executable('test_overwrite_table', 'test_overwrite_table.c', include_directories: root,
    dependencies: [replica_dep, check_dep, cmocka]), suite: 'unit')
test('replica-groups', executable('test_replica_groups', 'test_replica_groups.c', include_directories: root,
    dependencies: [replica_dep, check_dep, cmocka]), suite: 'unit')
test('replica-split', executable('test_replica_split', 'test_replica_split.c', include_directories: root,
    dependencies: [replica_dep, check_dep, cmocka]), suite: 'unit')
test('replica-collect', executable('test_replica_collect', 'test_replica_collect.c', include_directories: root,
    dependencies: [replica_dep, check_dep, cmocka]), suite: 'unit')
test('replica-txn', executable('test_replica_txn', 'test_replica_txn.c', include_directories: root,
    dependencies: [replica_dep, client_core_dep, check_dep, cmocka]), suite: 'unit')
test('replica-priority', executable('test_replica_priority', 'test_replica_priority.c', include_directories: root,
    dependencies: [replica_dep, client_core_dep, check_dep, cmocka]), suite: 'unit')
test('replica-fence', executable('test_replica_fence', 'test_replica_fence.c', include_directories: root,
    dependencies: [replica_dep, client_core_dep, check_dep, cmocka]), suite: 'unit')
test('replica-kinds', executable('test_replica_kinds', 'test_replica_kinds.c', include_directories: root,
    dependencies: [replica_dep, client_core_dep, check_dep, cmocka]), suite: 'unit')
test('replica-access-log', executable('test_replica_access_log', 'test_replica_access_log.c', include_directories: root,
    dependencies: [replica_dep, client_core_dep, check_dep, cmocka]), suite: 'unit')
test('replica-space', executable('test_replica_space', 'test_replica_space.c', include_directories: root,
    dependencies: [planted_dep, check_dep, cmocka]), suite: 'unit')
test('replica-spans', executable('test_replica_spans', 'test_replica_spans.c', include_directories: root,
    dependencies: [planted_dep, check_dep, cmocka]), suite: 'unit')
test('replica-flushes', executable('test_replica_flushes', 'test_replica_flushes.c', include_directories: root,
    dependencies: [planted_dep, check_dep, cmocka]), suite: 'unit')
replica_slow = executable('test_replica_slow', 'test_replica_slow.c', include_directories: root,
    dependencies: [planted_dep, check_dep, cmocka])
test('replica-slow', replica_slow, suite: 'unit', timeout: 300)
test('replica-slow-all', replica_slow, args: 'all', suite: ['unit', 'slow'], timeout: 900)
test('replica-large', executable('test_replica_large', 'test_replica_large.c', include_directories: root,
    dependencies: [planted_dep, check_dep, cmocka]), suite: 'unit', timeout: 300)
test('replica-watch', executable('test_replica_watch', 'test_replica_watch.c', include_directories: root,
    dependencies: [replica_dep, client_core_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('replica-work', executable('test_replica_work', 'test_replica_work.c', include_directories: root,
    dependencies: [replica_dep, client_core_dep, check_dep, cmocka]), suite: 'unit')
