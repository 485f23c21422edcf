gateway_sources += files(
    'claims.c',
    'executor.c',
    'forward.c',
    'pool.c',
    'recovery.c',
    'results.c',
    'sender.c',
    'steps.c',
    'tags.c',
    'tunnel.c',
)
