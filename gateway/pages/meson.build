gateway_sources += files('page_io.c', 'stored.c', 'sweep.c')
