gateway_sources += files('cluster.c', 'gateways.c', 'sentinel.c')
