# The pure rooms: the Redis protocol, and the commands.
gateway_sources = files(
    'geo/geohash.c',
    'resp/blocks.c',
    'resp/buffer.c',
    'resp/digest.c',
    'resp/number.c',
    'resp/parser.c',
    'resp/reply.c',
    'resp/word.c',
)
# What those sources need, here and in the simulator's copy of them.
gateway_needs = [libm, dependency('libxxhash').partial_dependency(compile_args: true, includes: true)]
foreach room : ['objects', 'rdb', 'engine', 'pubsub', 'lua', 'forward', 'json', 'search', 'commands']
    subdir(room)
endforeach
gateway_lib = static_library('gateway', gateway_sources, include_directories: root, c_args: hot_args + archive_plant_args,
    dependencies: gateway_needs)
gateway_dep = declare_dependency(link_with: gateway_lib, include_directories: root,
    dependencies: [common_dep, access_dep, wire_dep, gateway_needs])

# The driver joins the engine and libavocado. The simulator links it with its own copy of both.
gateway_driver_sources = files('driver/channels.c', 'driver/driver.c', 'driver/forwarding.c',
    'driver/leftovers.c', 'driver/long_keys.c', 'driver/overwrites.c', 'driver/quorum.c',
    'driver/reads.c', 'driver/scans.c', 'driver/watches.c', 'driver/window.c')
gateway_driver_lib = static_library('gateway_driver', gateway_driver_sources, include_directories: root,
    dependencies: gateway_needs)

# In an enclave, avocado-hostd has the sockets and tells the time.
gateway_rings_lib = static_library('gateway_rings', 'rings/host_clock.c', 'rings/rings.c', 'rings/sockets.c',
    dependencies: host_dep)
gateway_rings_dep = declare_dependency(link_with: gateway_rings_lib, dependencies: host_dep,
    link_args: '-Wl,--wrap=clock_gettime')

gateway_server = files(
    'server/account.c',
    'server/account_io.c',
    'server/acl_poll.c',
            'server/attested.c',
    'server/address_check.c',
    'server/arrival.c',
    'server/audit_lines.c',
    'server/balance.c',
    'server/budget.c',
    'server/clock_check.c',
    'server/connection.c',
    'server/connection_move.c',
    'server/directory.c',
            'server/files.c',
    'server/fine_timer.c',
    'server/gateway.c',
    'server/hangups.c',
    'server/health.c',
    'server/io.c',
    'server/io_socket.c',
    'server/listener.c',
    'server/log_keeper.c',
    'server/main.c',
    'server/passwords.c',
    'server/peer_certificate.c',
    'server/peer_uid.c',
    'server/post_quantum.c',
    'server/presence.c',
    'server/report.c',
    'server/scaling.c',
    'server/stream.c',
    'server/periods.c',
    'server/threads.c',
    'server/twins.c',
    'server/usage.c',
)
programs += {
    'avocado-gateway': {
        'sources': gateway_server,
        'dependencies': [daemon_gcm_dep, declare_dependency(link_with: gateway_driver_lib), gateway_dep, gateway_rings_dep,
            channels_dep, forwarding_dep, snapshot_dep, enroll_dep, dependency('libxcrypt')],
    },
}
