foreach name : ['activity', 'backup', 'backup_origin', 'backup_shrink', 'backup_time', 'cluster_dir', 'incarnation', 'live_filter', 'node_process',
        'owners_policy', 'policy_edit', 'rollout', 'room', 's3_settings', 'snapshot_queue', 'stop_rule']
    test('admin-' + name, executable('test_' + name, 'test_@0@.c'.format(name),
        dependencies: [admin_dep, check_dep, cmocka]), suite: 'unit')
endforeach
