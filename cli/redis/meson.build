# Of the gateway, the program links only the two formats: RESP and RDB.
cli_redis = rdb_codec + files(
    '../../gateway/resp/buffer.c',
    '../../gateway/resp/number.c',
    '../../gateway/resp/parser.c',
    '../../gateway/resp/reply.c',
    '../../gateway/resp/word.c',
    'export.c',
    'follow.c',
    'gateway_child.c',
    'hold.c',
    'import.c',
    'link.c',
    'load.c',
    'outcome.c',
    'primary.c',
    'sorter.c',
    'spool.c',
)
