gateway_sources += files('get.c', 'job.c', 'operations.c', 'set.c', 'stored.c', 'table.c')
