# The command line links it too, to export and import objects.
objects_sources = files('base.c', 'flush.c', 'merge.c', 'object.c', 'page.c', 'pieces.c', 'root.c')
gateway_sources += objects_sources + files('page_cache.c')
