# The rooms that have planted bugs, compiled a second time with the bugs in (common/plant.h). The
# simulator, and tests that switch a plant on, link this instead of the product's archives.
planted_deps = [common_dep, mem_dep, crypto_dep, wire_dep, journal_dep, access_dep, config_dep, gateway_needs]
planted_sources = [channels_sources, snapshot_sources, ledger_sources, gateway_driver_sources]
planted_objects = []
if archives_have_plants
    foreach archive : [store_lib, rpc_lib, abd_lib, copy_lib, broker_lib, tunnel_lib, replica_lib, client_core_lib,
        gateway_lib]
        planted_objects += archive.extract_all_objects(recursive: false)
    endforeach
else
    planted_sources = [store_sources, rpc_sources, abd_sources, copy_sources, broker_sources, tunnel_sources,
        replica_sources, client_core_sources, gateway_sources, planted_sources]
endif
planted_lib = static_library('planted', planted_sources, objects: planted_objects,
    include_directories: root, dependencies: planted_deps, c_args: plant_args)
planted_dep = declare_dependency(link_with: planted_lib, dependencies: planted_deps)

# The layers of libavocado above its core, on the simulator's clock and random numbers.
# gateway/sim_client.c takes the place of the sockets.
sim_client_lib = static_library('sim_client', client_call_sources, forwarding_sources,
    '../client/channels/client_channels.c', '../client/snapshot/snapshot_scan.c', 'gateway/sim_client.c',
    include_directories: root, dependencies: planted_deps,
    c_args: ['-DAVOCADO_PLANTS', '-Dclock_gettime=sim_client_clock_gettime',
        '-Dentropy_fill=sim_client_entropy_fill'])

# The simulator's parts are a library, so that its own tests can reach them.
sim_deps = [membership_dep, jansson]
sim_lib = static_library('sim', files(
    'faults/aims.c',
    'faults/aims_chains.c',
    'faults/aims_commits.c',
    'faults/aims_flush.c',
    'faults/aims_large.c',
    'faults/aims_memory.c',
    'faults/aims_parts.c',
    'faults/aims_redis.c',
    'faults/aims_registers.c',
    'faults/aims_txn.c',
    'faults/allocations.c',
    'faults/ambush.c',
    'faults/cache.c',
    'batches.c',
    'clients.c',
    'faults/datagrams.c',
    'faults/dates.c',
    'faults/disks.c',
    'entropy.c',
    'faults/evictions.c',
    'faults/faults.c',
    'faults/greed.c',
    'gateway/dead_pages.c',
    'gateway/dead_pages_judge.c',
    'gateway/impatient.c',
    'gateway/overload.c',
    'gateway/objects.c', 'gateway/pipelines.c',
    'gateway/proxy.c',
    'gateway/proxy_engines.c',
    'gateway/proxy_pages.c',
    'gateway/recording.c',
    'gateway/recording_judge.c',
    '../cli/data/log_reader.c',
    'gateway/socket.c',
    'gateway/wiretap.c',
    'gateway/transient.c',
    'check/graph.c',
    'check/history.c',
    'check/history_file.c',
    'check/leases.c',
    'check/linear.c',
    'members.c',
    'check/once.c',
    'check/order.c',
    'check/verdict.c',
    'faults/paths.c',
    'faults/minority.c',
    'faults/paged.c',
    'faults/plants.c',
    'faults/power.c',
    'process.c',
    'protocol.c',
    'reach/points.c',
    'reach/tally.c',
    'redis/connection.c',
    'redis/draw.c',
    'redis/ending.c',
    'redis/forms.c',
    'redis/history.c',
    'redis/load.c',
    'redis/model.c',
    'redis/probes.c',
    'redis/request.c',
    'redis/resp.c',
    'redis/script.c',
    'redis/subscribers.c',
    'registrar.c',
    'faults/releases.c',
    'faults/rekeys.c',
    'faults/returns.c',
    'replicas.c',
    'run.c',
    'scenario/scenario.c',
    'scenario/scenario_ops.c',
    'scenario/scenario_steps.c',
    'check/serial_file.c',
    'check/serial_lists.c',
    'check/serial_search.c',
    'sessions.c',
    'shards.c',
    'shared/shared.c',
    'shared/tally.c',
    'shared/workloads.c',
    'faults/shortage.c',
    'shrink.c',
    'spec.c',
    'swarm.c',
    'faults/splits.c',
    'faults/tamper.c',
    'check/spans.c',
    'check/timers.c',
    'trace.c',
    'txn/txn_channels.c',
    'txn/txn_draw.c',
    'txn/txn_job.c',
    'txn/txn_load.c',
    'txn/txn_log.c',
    'txn/txn_rights.c',
    'txn/txn_snapshots.c',
    'txn/txn_watches.c',
    'check/undone.c',
    'world.c',
    'zones/outage.c',
    'zones/trips.c',
    'zones/zones.c',
), include_directories: root, dependencies: [common_dep, jansson])
# The ledger of disks is in both archives, and the first one counts.
sim_dep = declare_dependency(link_with: [sim_lib, sim_client_lib], include_directories: root,
    dependencies: [planted_dep, sim_deps])
programs += {
    'avocado-sim': {
        'sources': files('main.c'),
        'dependencies': [sim_dep, os_dep],
    },
}
