gateway_sources += files('layout.c')
