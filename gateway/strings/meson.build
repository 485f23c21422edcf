gateway_sources += files(
    'bitfield.c',
    'bits.c',
    'hyperloglog.c',
    'hyperloglog_commands.c',
    'lcs.c',
    'parts.c',
)
