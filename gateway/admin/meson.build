gateway_sources += files('acl.c', 'census.c', 'config.c', 'describe.c', 'info.c', 'inspect.c', 'monitor.c',
    'refusals.c', 'slowlog.c', 'stats.c')
