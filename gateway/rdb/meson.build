# `avocado import` and `export` use the codec too, without any command.
rdb_codec = files(
    'crc64.c',
    'input.c',
    'object_items.c',
    'packed.c',
    'read_file.c',
    'read_indexes.c',
    'read_stream.c',
    'read_value.c',
    'reader.c',
    'writer.c',
)
gateway_sources += rdb_codec
