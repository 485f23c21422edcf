// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_CACHE_H
#define TRUSTED_STORE_STORE_CACHE_H

/*
 * Records of keys whose leaf is cold (STORE-26): a hot key then costs 40 bytes inside, not the page
 * that it shares with a score of cold ones.
 *
 *   hash of the key -> chunk (linear hashing) -> bucket -> one of six entries
 *
 * A change goes to the leaf first and then here, unless the leaf has lent its record (STORE-31).
 * Keys are known by 108 bits of a hash under a secret key. Chunks come from the heap one by one and
 * go back to it in the opposite order.
 */

#include "common/bytes.h"
#include "common/siphash.h"
#include "trusted/mem/heap.h"
#include "trusted/store/store_record.h"

#include <stdbool.h>

enum {
    STORE_CACHE_CHUNK = HEAP_MOVABLE_MAX, /* bytes: two pages of the heap, and longer than a leaf */
    STORE_CACHE_WAYS = 6,
};

/* How a key is known here. */
struct store_hash {
    uint64_t h[2];
};

struct store_cached {
    uint64_t hash_high;
    uint32_t hash_low;
    uint32_t lender; /* The descriptor of the leaf that has lent the record; 0: this is a copy. */
    struct store_record record;
};

/* The other twelve bits choose the bucket, and are the entry's mark there. */
static inline bool store_cached_is(const struct store_cached *e, const struct store_hash *key)
{
    return e->hash_high == key->h[1] && e->hash_low == (uint32_t)key->h[0];
}

struct store_cache {
    struct heap *heap;
    uint32_t *chunks;    /* references, chunks_max of them; NULL until the first chunk */
    uint32_t chunks_max; /* as many as the heap could hold */
    uint32_t chunks_n;
    uint32_t turned_away; /* entries that went or did not come since the last chunk did */
    uint64_t hits;
    uint64_t loans; /* entries that have a lender */
    uint8_t key[SIPHASH_KEY_LEN];
};

/* `key` is secret, and random. Allocates nothing. */
void store_cache_init(struct store_cache *c, struct heap *heap,
                      const uint8_t key[static SIPHASH_KEY_LEN]);
void store_cache_fini(struct store_cache *c);

void store_cache_hash(const struct store_cache *c, struct bytes key, struct store_hash *ret);

/* The key's entry, good until the next call; NULL: not known here. */
struct store_cached *store_cache_get(struct store_cache *c, const struct store_hash *key);
/* The same, but it counts no use. */
struct store_cached *store_cache_find(const struct store_cache *c, const struct store_hash *key);
/* Asks for the memory that one of these will wait for. There is a chunk. */
void store_cache_fetch(const struct store_cache *c, const struct store_hash *key);
/* Remembers the record of a key that is not known here, or not: one that is used more often keeps
 * its place. Returns true if it has displaced a loan, which the caller must give back. */
bool store_cache_put(struct store_cache *c, const struct store_hash *key,
                     const struct store_record *r, struct store_cached *ret_loan);
/* The key is held with something else now; NULL: it is no more. */
void store_cache_changed(struct store_cache *c, const struct store_hash *key,
                         const struct store_record *r);

/* A get in three steps, so that many can wait for memory together. The cache has a chunk, and
 * nothing is put meanwhile. */
struct store_probe {
    struct store_hash hash;      /* given by the caller */
    struct store_bucket *bucket; /* The second step reads its first line. */
    uint8_t way;
    bool is_marked;
};

void store_probe_begin(const struct store_cache *c, struct store_probe *p);
void store_probe_choose(struct store_probe *p);
/* False: *ret is void. Only one entry is compared, so a few keys are known all the same. */
bool store_probe_end(struct store_cache *c, const struct store_probe *p, struct store_record *ret);

/* The key's entry, which was a copy, is the record itself from now on. */
void store_cache_lend(struct store_cache *c, struct store_cached *e, const struct store_hash *key,
                      uint32_t lender);

static inline void store_cache_end_loan(struct store_cache *c, struct store_cached *e)
{
    c->loans -= e->lender != 0;
    e->lender = 0;
}

/* The next loan in the chunk that goes first, from *cursor on, which begins at 0. NULL: no more. */
struct store_cached *store_cache_next_loan(const struct store_cache *c, uint32_t *cursor);

/* One chunk more. False: the heap has none beside `spare` bytes. */
bool store_cache_grow(struct store_cache *c, size_t spare);
/* Gives the newest chunk up, and all memory with the last one. Its loans must have been given back.
 * Unless `chunk` is NULL, that is the block that is freed: what it held moves to the other. */
void store_cache_shrink(struct store_cache *c, void *chunk);
/* Bytes of the heap. */
size_t store_cache_bytes(const struct store_cache *c);

#endif
