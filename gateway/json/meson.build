# yyjson is apart from the pure archive, because it can also read files. Only its parser is built.
yyjson = subproject('yyjson')
gateway_needs += declare_dependency(include_directories: yyjson.get_variable('headers'),
    link_with: static_library('yyjson', yyjson.get_variable('sources'), c_args: ['-w', '-DYYJSON_DISABLE_WRITER',
        '-DYYJSON_DISABLE_UTILS', '-DYYJSON_DISABLE_NON_STANDARD']))
gateway_sources += files(
    'compare.c',
    'edit.c',
    'names.c',
    'parse.c',
    'path_find.c',
    'path_parse.c',
    'text.c',
)
