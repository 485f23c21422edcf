gateway_rig_dep = declare_dependency(link_with: static_library('gateway_rig', '../../fuzz/fakes/gateway_rig.c',
    '../../fuzz/fakes/gateway_rig_watch.c',
    dependencies: gateway_dep), include_directories: root, dependencies: [gateway_dep, check_dep, cmocka])
test('gateway-engine', executable('test_gateway_engine', 'test_engine.c',
    dependencies: gateway_rig_dep), suite: 'unit')
gateway_manual = executable('gateway_manual', 'manual.c', include_directories: root, dependencies: [gateway_dep, check_dep])
test('gateway-manual', gateway_manual, args: files('../../docs/reference/man/avocado-gateway.8'), suite: 'unit')
test('gateway-command-list', gateway_manual, args: files('../../docs/reference/redis-commands.md'), suite: 'unit')
test('gateway-access-log', executable('test_gateway_access_log', 'test_access_log.c',
    dependencies: gateway_rig_dep), suite: 'unit')
test('gateway-admission', executable('test_gateway_admission', 'test_admission.c',
    dependencies: gateway_rig_dep), suite: 'unit')
test('gateway-atomicity', executable('test_gateway_atomicity', 'test_atomicity.c',
    dependencies: gateway_rig_dep), suite: 'unit')
test('gateway-batches', executable('test_gateway_batches', 'test_batches.c',
    dependencies: gateway_rig_dep), suite: 'unit')
test('gateway-merged-writes', executable('test_gateway_merged_writes', 'test_merged_writes.c',
    dependencies: gateway_rig_dep), suite: 'unit')
test('gateway-clients', executable('test_gateway_clients', 'test_clients.c',
    dependencies: gateway_rig_dep), suite: 'unit')
test('gateway-databases', executable('test_gateway_databases', 'test_databases.c',
    dependencies: gateway_rig_dep), suite: 'unit')
test('gateway-forwarding', executable('test_gateway_forwarding', 'test_forwarding.c',
    dependencies: gateway_rig_dep), suite: 'unit')
test('gateway-plan', executable('test_gateway_plan', 'test_plan.c', dependencies: gateway_rig_dep), suite: 'unit')
test('gateway-scaling', executable('test_gateway_scaling', 'test_scaling.c', '../../gateway/server/scaling.c',
    include_directories: root, dependencies: [check_dep, cmocka]), suite: 'unit')
test('gateway-tools', executable('test_gateway_tools', 'test_tools.c',
    dependencies: gateway_rig_dep), suite: 'unit')
foreach room : ['indexes', 'json', 'lists', 'lua', 'objects', 'pubsub', 'rdb', 'search', 'strings', 'types']
    subdir(room)
endforeach
