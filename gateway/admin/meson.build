gateway_sources += files('describe.c', 'info.c')
