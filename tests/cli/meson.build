foreach name : ['admission', 'doctor', 'exports', 'firmware_check', 'log_reader', 'node_report', 'processors', 'records', 'series_limit', 'sigstruct', 'watch']
    test('cli-' + name, executable('test_' + name, 'test_@0@.c'.format(name),
        dependencies: [cli_dep, replica_dep, check_dep, cmocka]), suite: 'unit')
endforeach
test('cli-view', executable('test_view', 'test_view.c',
    dependencies: [cas_world_dep, cli_dep, cas_dep, https_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('cli-workers-hint', executable('test_workers_hint', 'test_workers_hint.c', '../../daemons/replica/worker_load.c',
    dependencies: [cli_dep, check_dep, cmocka]), suite: 'unit')
test('cli-boot', executable('test_boot', 'test_boot.c', dependencies: [cli_dep, check_dep, cmocka],
    c_args: '-DEVENT_LOGS="@0@"'.format(meson.project_source_root() / 'tests/attest/data/event-logs')), suite: 'unit')
