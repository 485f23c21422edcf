gateway_sources += files(
    'catalog.c',
    'copies.c',
    'cursors.c',
    'definition.c',
    'documents.c',
    'index_changes.c',
    'mirror.c',
    'searches.c',
    'sizes.c',
    'table.c',
)
