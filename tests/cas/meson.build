cas_world_dep = declare_dependency(link_with: static_library('cas_world', 'cas_world.c',
    include_directories: root, dependencies: [cas_dep, https_dep, cmocka]))
test('cas', executable('test_cas', 'test_cas.c', include_directories: root,
    dependencies: [cas_world_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('cas-ca', executable('test_cas_ca', 'test_cas_ca.c', include_directories: root,
    dependencies: [cas_world_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('cas-clients', executable('test_cas_clients', 'test_cas_clients.c', include_directories: root,
    dependencies: [cas_world_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('cas-clock', executable('test_cas_clock', 'test_cas_clock.c', include_directories: root,
    dependencies: [cas_world_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('cas-emergency', executable('test_cas_emergency', 'test_cas_emergency.c', include_directories: root,
    dependencies: [cas_world_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('cas-time', executable('test_cas_time', 'test_cas_time.c', '../control/net.c',
    link_args: ['-Wl,--wrap=control_set_identity,--wrap=renewal_time_is_due',
        '-Wl,--wrap=cas_clock_read,--wrap=cas_clock_witness'],
    dependencies: [cas_world_dep, cas_dep, avocadod_dep, shard_dep, port_dep, check_dep, cmocka]), suite: 'plants', timeout: 300)
test('cas-level', executable('test_cas_level', 'test_cas_level.c', include_directories: root,
    dependencies: [cas_world_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('cas-limits', executable('test_cas_limits', 'test_cas_limits.c', include_directories: root,
    dependencies: [cas_world_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('cas-policy', executable('test_cas_policy', 'test_cas_policy.c', include_directories: root,
    dependencies: [cas_world_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('cas-register', executable('test_cas_register', 'test_cas_register.c', include_directories: root,
    dependencies: [cas_world_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('cas-roles', executable('test_cas_roles', 'test_cas_roles.c', 'no_flush.c',
    dependencies: [cas_world_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('cas-gateways', executable('test_cas_gateways', 'test_cas_gateways.c', 'no_flush.c',
    dependencies: [cas_world_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('cas-backup', executable('test_cas_backup', 'test_cas_backup.c', 'no_flush.c',
    dependencies: [cas_world_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('cas-store', executable('test_cas_store', 'test_cas_store.c', 'store_place.c', include_directories: root,
    dependencies: [cas_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('cas-history', executable('test_cas_history', 'test_cas_history.c', 'store_place.c', include_directories: root,
    c_args: '-DCAS_DATA="@0@/data"'.format(meson.current_source_dir()),
    dependencies: [cas_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('cas-wipes', executable('test_cas_wipes', 'test_cas_wipes.c', wiping_heap, include_directories: root,
    dependencies: [cas_world_dep, cas_dep, port_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
# Not the plants with sanitizers: a CAS that reads a row twice leaks the first.
test('cas-host', executable('test_cas_host', 'test_cas_host.c', 'host_disk.c', 'cas_world.c', cas_store_sources, include_directories: root,
    c_args: '-DAVOCADO_PLANTS', dependencies: [cas_dep, https_dep, check_dep, cmocka]), suite: ['unit', 'slow'], timeout: 300,
    args: sanitized ? ['test_nothing_happens_twice'] : [])
test('cas-group', executable('test_cas_group', 'test_cas_group.c', 'group_net.c', 'no_flush.c', 'host_disk.c', 'cas_world.c', cas_group_sources,
    c_args: '-DAVOCADO_PLANTS', dependencies: [cas_dep, https_dep, check_dep, cmocka]), suite: ['unit', 'slow'], timeout: 300)
test('cas-power', executable('test_cas_power', 'test_cas_power.c', 'group_net.c', 'no_flush.c', 'host_disk.c', 'cas_world.c', cas_group_sources,
    c_args: '-DAVOCADO_PLANTS', dependencies: [cas_dep, https_dep, check_dep, cmocka]), suite: ['unit', 'slow'], timeout: 300)
test('cas-keys', executable('test_cas_keys', 'test_cas_keys.c', 'group_net.c', 'no_flush.c', 'host_disk.c',
    dependencies: [cas_world_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 300)
test('cas-roster', executable('test_cas_roster', 'test_cas_roster.c', 'group_net.c', 'no_flush.c', 'host_disk.c', '../../trusted/cas/roster/roster_expel.c',
    c_args: '-DAVOCADO_PLANTS', dependencies: [cas_world_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 300)
test('cas-holders', executable('test_cas_holders', 'test_cas_holders.c', 'no_flush.c',
    dependencies: [cas_world_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 300)
test('cas-recovery', executable('test_cas_recovery', 'test_cas_recovery.c', 'no_flush.c', 'host_disk.c',
    dependencies: [cas_world_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 300)
executable('bench_join', 'bench_join.c', include_directories: root, dependencies: [avocadod_dep, check_dep, threads])
test('cas-tee', executable('test_cas_tee', 'test_cas_tee.c', include_directories: root,
    dependencies: [cas_dep, https_dep, check_dep, cmocka]), suite: 'unit')
test('cas-seats', executable('test_cas_seats', 'test_cas_seats.c', dependencies: [cas_dep, https_dep, check_dep, cmocka]),
    suite: 'unit')
cas_acl = executable('test_cas_acl', 'test_cas_acl.c', 'acl_world.c', 'no_flush.c',
    dependencies: [cas_world_dep, cas_dep, enroll_dep, check_dep, cmocka])
test('cas-acl', cas_acl, suite: 'unit', timeout: 120)
test('cas-acl-full', cas_acl, args: 'full', suite: ['unit', 'slow'], timeout: 300)
test('cas-floor', executable('test_cas_floor', 'test_cas_floor.c', 'acl_world.c', 'no_flush.c',
    dependencies: [cas_world_dep, cas_dep, enroll_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('cas-access-log', executable('test_cas_access_log', 'test_cas_access_log.c', 'acl_world.c', 'no_flush.c',
    dependencies: [cas_world_dep, cas_dep, enroll_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('cas-years', executable('test_cas_years', 'test_cas_years.c', 'acl_world.c', 'no_flush.c',
    dependencies: [cas_world_dep, cas_dep, enroll_dep, check_dep, cmocka]), suite: ['unit', 'slow'], timeout: 600)
cas_truncate = executable('test_cas_truncate', 'test_cas_truncate.c', 'acl_world.c', 'no_flush.c', 'store_place.c',
    dependencies: [cas_world_dep, cas_dep, enroll_dep, check_dep, cmocka])
test('cas-truncate', cas_truncate, suite: 'unit', timeout: 120)
test('cas-truncate-log', cas_truncate, args: 'log', suite: ['unit', 'slow'], timeout: 600)
