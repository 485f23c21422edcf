gateway_sources += files(
    'layout.c',
    'list.c',
    'list_ends.c',
    'stream.c',
    'stream_groups.c',
    'stream_id.c',
    'stream_info.c',
    'stream_pending.c',
    'stream_read.c',
    'table.c',
)
