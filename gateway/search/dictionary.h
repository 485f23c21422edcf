// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_DICTIONARY_H
#define GATEWAY_SEARCH_DICTIONARY_H

/*
 * Gives each word and tag of an index a number, for as long as a row refers to it. The number 0
 * means no word. The table grows by one bucket at a time (linear hashing), so no call takes long.
 */

#include "common/siphash.h"
#include "gateway/search/column.h"
#include "gateway/search/text.h"

/* Words count as having one stem if the keyed 64-bit hashes of their stems are equal. */
enum word_chain { BY_TEXT, BY_STEM, WORD_CHAINS };

struct word {
    uint8_t *text; /* NULL: the number is free, and next[BY_TEXT] is the next free one */
    size_t size, references;
    uint64_t hashes[WORD_CHAINS];
    uint32_t next[WORD_CHAINS];
    uint32_t buckets[WORD_CHAINS]; /* of this number, whichever word has it */
};

struct dictionary {
    struct memory *memory;
    struct sb_stemmer *stemmer; /* NULL: each word is its own stem */
    uint8_t secret[SIPHASH_KEY_LEN];
    struct column words;
    uint32_t end, first_free;
};

static inline struct word *dictionary_word(const struct dictionary *d, uint32_t id)
{
    return column_at(&d->words, id);
}

static inline struct bytes word_text(const struct word *w)
{
    return (struct bytes){w->text, w->size};
}

uint32_t dictionary_find(const struct dictionary *d, struct bytes text);
/* Returns the word with this stem that follows `after`, or the first one after 0. */
uint32_t dictionary_find_stem(const struct dictionary *d, struct bytes stem, uint32_t after);
/* Counts a reference. Returns 0 for lack of memory. */
uint32_t dictionary_add(struct dictionary *d, struct bytes text);
void dictionary_release(struct dictionary *d, uint32_t id);
/* Frees the last word, and leaves the dictionary fit only for this. Returns false at the end. */
bool dictionary_free_last(struct dictionary *d);

#endif
