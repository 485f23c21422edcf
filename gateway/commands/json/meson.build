gateway_sources += files('stored.c')
