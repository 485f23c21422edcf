// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_TEXT_H
#define GATEWAY_SEARCH_TEXT_H

/* Characters, words and patterns. Documents and queries are split and folded by the same rules. */

#include "gateway/search/job.h"

enum {
    /* A query's words have at most so many bytes. A document's are cut a little later, so that
     * they equal no word of a query by being cut. */
    TEXT_WORD_MAX = 4096,
    TEXT_WORD_CAPACITY = TEXT_WORD_MAX + 16,
    TEXT_PATTERN_MAX = 256, /* characters */
    ASCII_END = 0x80,
};

int32_t text_next_beyond_ascii(struct bytes text, size_t *at);

/* Takes the character at *at. A byte that is not UTF-8 is a character beyond those of Unicode. */
static inline int32_t text_next(struct bytes text, size_t *at)
{
    return text.p[*at] < ASCII_END ? text.p[(*at)++] : text_next_beyond_ascii(text, at);
}

/* Writes up to four bytes, and returns their number. */
size_t text_put(uint8_t *to, int32_t c);
/* Whether a word goes on at `at`: with anything but spaces and punctuation, or with an escape. */
bool text_is_word_at(struct bytes text, size_t at);
/* Takes the next word, with its escapes. Returns false if there is none. */
bool text_next_word(struct job *job, struct bytes text, size_t *at, struct bytes *ret);
/* Removes the bytes in `blanks` from both ends. */
struct bytes text_trim(struct bytes text, struct bytes blanks);
/* Takes what precedes the first of the separators. After the last part, rest->p is NULL. */
struct bytes text_split(struct job *job, struct bytes *rest, struct bytes separators);

enum { TEXT_FOLD = 1, TEXT_UNESCAPE = 2 };
/* Folds case and removes escapes, as `how` says. `to` has TEXT_WORD_CAPACITY bytes. */
struct bytes text_convert(struct bytes text, unsigned how, uint8_t *to);
/* The same into the job's memory. It refuses a word that is too long. */
struct bytes text_converted(struct job *job, struct bytes text, unsigned how);

struct sb_stemmer;
/* The stem is valid until the stemmer's next use. Its `p` is NULL for lack of memory. */
struct bytes text_stem(struct sb_stemmer *stemmer, struct bytes word);

enum { PATTERN_ANY_CHARACTER = -1, PATTERN_ANY_TEXT = -2 };
struct pattern {
    ARRAY(int32_t) characters;
    uint32_t edits; /* If there are any, the pattern has no wildcards. */
};
/* Never pauses, but adds its work to *steps. */
bool pattern_matches(const struct pattern *pattern, struct bytes word, uint64_t *steps);

#endif
