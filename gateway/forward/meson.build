gateway_sources += files(
    'commits.c',
    'executor.c',
    'forward.c',
    'leases.c',
    'ledger.c',
    'pool.c',
    'recovery.c',
    'results.c',
    'sender.c',
    'steps.c',
    'tags.c',
    'tunnel.c',
)
