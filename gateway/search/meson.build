# Both are linked statically where they can be, so that packages and enclaves need no further library.
foreach library : ['stemmer', 'utf8proc']
    archive = cc.find_library(library, static: true, required: false)
    gateway_needs += archive.found() ? archive : cc.find_library(library)
endforeach
gateway_sources += files(
    'arguments.c',
    'cells.c',
    'column.c',
    'dictionary.c',
    'expression.c',
    'field.c',
    'functions.c',
    'groups.c',
    'job.c',
    'match.c',
    'nearest.c',
    'query.c',
    'query_terms.c',
    'records.c',
    'request.c',
    'result.c',
    'rows.c',
    'scanner.c',
    'schema.c',
    'search.c',
    'steps.c',
    'text.c',
    'value.c',
    'vector.c',
)
