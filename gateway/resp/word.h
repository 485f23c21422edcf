// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RESP_WORD_H
#define GATEWAY_RESP_WORD_H

/* Arguments read as Redis reads them: keywords, integers and glob patterns. Pure. */

#include "common/bytes.h"

enum {
    WORD_INTEGER_MAX = 20,  /* bytes of the longest int64 */
    WORD_QUOTED_MAX = 128,  /* bytes of an argument that an error repeats */
    WORD_PATTERN_MAX = 256, /* matching takes up to pattern times text steps */
};

/* The two arguments of "%.*s". */
#define WORD_QUOTE(w) (int)((w).n < WORD_QUOTED_MAX ? (w).n : WORD_QUOTED_MAX), (const char *)(w).p

static inline struct bytes word_of(const char *text)
{
    return (struct bytes){(const uint8_t *)text, strlen(text)};
}

static inline uint8_t word_lower(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? (uint8_t)(c + ('a' - 'A')) : c;
}

/* Orders a word in any case against a lower-case keyword: <0, 0, >0. */
int word_compare(struct bytes word, const char *keyword);

static inline bool word_is(struct bytes word, const char *keyword)
{
    return word_compare(word, keyword) == 0;
}

bool word_has_prefix(struct bytes word, struct bytes prefix);

/* Accepts the one decimal spelling of an int64: no plus, blank, leading zero or "-0". */
bool word_to_integer(struct bytes word, int64_t *ret);
/* Returns the digits, which lie at the end of `room`. */
struct bytes word_from_integer(int64_t value, uint8_t room[static WORD_INTEGER_MAX]);

/* Patterns have `*`, `?`, `[a-z]`, `[^a]` and `\x`. */
bool word_matches(struct bytes pattern, struct bytes word);
/* Writes the bytes with which every match begins, as many as fit, and returns their number. */
size_t word_pattern_prefix(struct bytes pattern, struct mbytes to);

#endif
