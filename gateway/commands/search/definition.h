// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_SEARCH_DEFINITION_H
#define GATEWAY_COMMANDS_SEARCH_DEFINITION_H

/*
 * SRCH-1: how indexes and their aliases are stored in KEY_SPACE_INDEXES. Pure.
 *
 *   key    the index's first prefix | 0 u8 | the name, which has no such byte
 *   index  1 u8 | for each word of FT.CREATE behind the name: length u32 | word
 *   alias  2 u8 | the name of an index with the same first prefix
 */

#include "gateway/search/schema.h"

enum { DEFINES_INDEX = 1, DEFINES_ALIAS };
enum { INDEX_NAME_MAX = 512, INDEX_PREFIX_MAX = 255 };
enum { DEFINITION_KEY_MAX = INDEX_PREFIX_MAX + 1 + INDEX_NAME_MAX };

/* Keys are without the head of their space. */
struct bytes definition_key(struct bytes prefix, struct bytes name,
                            uint8_t to[static DEFINITION_KEY_MAX]);
struct bytes definition_prefix(struct bytes key);
struct bytes definition_name(struct bytes key);

void definition_add_words(struct buffer *value, const struct bytes *words, size_t n);
/* Parses the value of an index. NULL: it has replied, or `memory` has failed. */
struct schema *definition_parse(struct memory *memory, struct bytes value,
                                const struct search_limits *limits, struct reply *error);

#endif
