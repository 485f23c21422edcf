// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_SCHEMA_H
#define GATEWAY_SEARCH_SCHEMA_H

/*
 * What FT.CREATE says of an index. A definition is stored as the words of that command, so every
 * later release has to read the words that this one accepts in the same way. Pure.
 */

#include "gateway/resp/reply.h"

/* From the gateway's settings, which the refusals name. */
struct search_limits {
    uint32_t depth;      /* --nesting-depth */
    uint32_t terms;      /* --search-terms */
    uint32_t dimensions; /* --search-dimensions */
    uint32_t results;    /* --search-results */
};

struct schema;

/* `words` follow the name of the index, and are copied. FT.ALTER appends those of further fields.
 * NULL: it has replied, or `memory` has failed. */
struct schema *schema_parse(struct memory *memory, const struct bytes *words, size_t n,
                            const struct search_limits *limits, struct reply *error);
void schema_discard(struct schema *s); /* NULL is allowed. */

bool schema_is_json(const struct schema *s);
/* There is at least one, which may be empty. They are in the order of the definition. */
const struct bytes *schema_prefixes(const struct schema *s, size_t *ret_n);
/* The fields of a hash that its row is made of. */
const struct bytes *schema_hash_fields(const struct schema *s, size_t *ret_n);

/* For FT.INFO: `index_options`, `index_definition` and `attributes`, each with its value. */
enum { SCHEMA_DESCRIPTION_PAIRS = 3 };
void schema_describe(const struct schema *s, struct reply *r);

#endif
