# The pure rooms: the Redis protocol, and the commands.
gateway_sources = files(
    'resp/blocks.c',
    'resp/buffer.c',
    'resp/number.c',
    'resp/parser.c',
    'resp/reply.c',
    'resp/word.c',
    'commands/batch.c',
    'commands/call.c',
    'commands/cell.c',
    'commands/client.c',
    'commands/commit.c',
    'commands/dates.c',
    'commands/dispatch.c',
    'commands/each_key.c',
    'commands/engine.c',
    'commands/evaluate.c',
    'commands/expiry.c',
    'commands/handshake.c',
    'commands/keys.c',
    'commands/key_watch.c',
    'commands/locks.c',
    'commands/nest.c',
    'commands/pipeline.c',
    'commands/recent.c',
    'commands/session.c',
    'commands/strings.c',
    'commands/table.c',
    'commands/transaction.c',
    'commands/versions.c',
)
# What those sources need, here and in the simulator's copy of them.
gateway_needs = [declare_dependency(link_with: static_library('fiber', 'fiber/fiber.c', include_directories: root)), libm]
foreach room : ['admin', 'blocking', 'cluster', 'keyspace', 'lists', 'lua', 'objects', 'pages', 'pubsub', 'rdb', 'strings', 'types']
    subdir(room)
endforeach
gateway_lib = static_library('gateway', gateway_sources, include_directories: root, c_args: pure_args,
    dependencies: gateway_needs)
gateway_dep = declare_dependency(link_with: gateway_lib, include_directories: root,
    dependencies: [common_dep, access_dep, wire_dep, gateway_needs])

gateway_server = files(
    'server/account.c',
    'server/acl_poll.c',
            'server/attested.c',
    'server/channels.c',
    'server/connection.c',
    'server/directory.c',
            'server/files.c',
    'server/gateway.c',
    'server/io.c',
    'server/listener.c',
    'server/main.c',
    'server/passwords.c',
    'server/peer_uid.c',
    'server/store.c',
    'server/stream.c',
    'server/usage.c',
    'server/watch.c',
    'server/worker.c',
)
programs += {
    'avocado-gateway': {
        'sources': gateway_server,
        'dependencies': [gateway_dep, channels_dep, enroll_dep, dependency('libxcrypt')],
    },
}
