// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_BURST_H
#define TRUSTED_STORE_STORE_BURST_H

/* Reads of many keys that wait for memory together (STORE-32). The store must not be changed
 * between the beginning of a burst and its last read. */

#include "trusted/store/store.h"
#include "trusted/store/store_finds.h"
#include "trusted/store/store_sieve.h"

enum {
    STORE_BURST_MAX = STORE_SIEVE_MAX,
    STORE_BURST_COPIES = 4096, /* bytes; keys of a part that do not fit are read one by one */
};

enum store_burst_way {
    STORE_BURST_NOT_BEGUN,
    STORE_BURST_SINGLY, /* Looking ahead does not pay, or is not possible any more. */
    STORE_BURST_INSIDE,
    STORE_BURST_SIFTED,
};

struct store_burst {
    const struct bytes *keys; /* borrowed */
    /* If set before the first read, the store of each key. All of them share one index. */
    struct store *const *stores;
    uint32_t n;
    bool with_values;
    enum store_burst_way way;
    uint32_t ahead_n;           /* The lookups of so many keys, the first ones, are made ahead. */
    uint32_t asked;             /* The memory of the keys before this one has been asked for. */
    uint64_t reshapes, saves;   /* of the index, at the first read */
    struct store_record record; /* of the key that was last found without its value */
    union {
        struct store_finds finds;
        struct store_sieve sieve;
    };
    struct bytes in_part[STORE_BURST_MAX];
    uint8_t copies[STORE_BURST_COPIES];
};

/* n <= STORE_BURST_MAX */
static inline void store_burst_begin(const struct store *s, struct store_burst *b,
                                     const struct bytes *keys, uint32_t n, bool with_values)
{
    b->keys = keys;
    b->stores = NULL;
    b->n = n;
    b->with_values = with_values;
    b->way = n > 1 && store_waits(s) ? STORE_BURST_NOT_BEGUN : STORE_BURST_SINGLY;
}

/* store_find for a key that need not be remembered. It also returns the record. */
enum err store_find_once(struct store *s, struct bytes key, struct store_record *ret_record,
                         struct store_entry *ret);

/* The two halves of the next function. */
enum err store_burst_read_far(struct store *s, struct store_burst *b, uint32_t i, struct mbytes to,
                              struct store_entry *ret);
static inline enum err store_burst_read_one(struct store *s, struct store_burst *b, uint32_t i,
                                            struct mbytes to, struct store_entry *ret)
{
    return b->with_values ? store_read(s, b->keys[i], to, ret)
                          : store_find_once(s, b->keys[i], &b->record, ret);
}

/* store_read of key i, or store_find in a burst without values. Keys are read in their order, and
 * some may be left out. */
static inline enum err store_burst_read(struct store *s, struct store_burst *b, uint32_t i,
                                        struct mbytes to, struct store_entry *ret)
{
    return b->way == STORE_BURST_SINGLY ? store_burst_read_one(s, b, i, to, ret)
                                        : store_burst_read_far(s, b, i, to, ret);
}

/* Room into which the value of the key that was last found without it opens in one piece. */
static inline uint32_t store_burst_value_room(const struct store_burst *b)
{
    enum { PADDING = 16 }; /* STORE-7, for short values */

    return (store_record_len(&b->record) + PADDING - 1) / PADDING * PADDING;
}

/* store_find of key i before its read. Further calls for this key need no search. */
enum err store_burst_find(struct store *s, struct store_burst *b, uint32_t i,
                          struct store_entry *ret);
/* store_head of key i, which has just been found without its value, has a head and is not
 * damaged. */
enum err store_burst_head(struct store *s, const struct store_burst *b, uint32_t i,
                          struct value_head *ret);

#endif
