gateway_sources += files(
    'base.c',
    'collection_layout.c',
    'elements.c',
    'flush.c',
    'merge.c',
    'object.c',
    'page.c',
    'page_cache.c',
    'pieces.c',
    'root.c',
    'sequence_layout.c',
)
