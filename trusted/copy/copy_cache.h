// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_COPY_COPY_CACHE_H
#define TRUSTED_COPY_COPY_CACHE_H

/*
 * The values that a learner has found on its predecessor's disk (DUR-30 to DUR-32). They only save
 * bytes on the network: whether a key exists, and with which version, is always said by a voter.
 *
 * A cached value lies in the group's store as plain bytes, so confirming it needs no more memory.
 * Its tag is its fingerprint, in a form that no write has: a writer without a timestamp (ABD-17).
 * The seal binds that tag, so a host cannot present a cached value as a confirmed one (STORE-8).
 */

#include "trusted/store/store.h"
#include "trusted/wire/copy_wire.h"

struct copy_cache {
    uint64_t n; /* The store has at most so many cached values. */
};

static inline bool copy_tag_is_cached(struct tag tag)
{
    return tag.ts == 0 && tag.writer != 0;
}

static inline uint64_t copy_cached_fingerprint(struct tag tag)
{
    return (uint64_t)tag.writer << 32 | tag.rmwc;
}

/* Replaces what is cached of the entry's key. A value that finds no memory is left out. */
void copy_cache_put(struct copy_cache *cache, struct store *store,
                    const uint8_t secret[static SIPHASH_KEY_LEN], const struct copy_entry *e);
/* Does nothing unless the key's value is a cached one. LOST */
enum err copy_cache_drop(struct copy_cache *cache, struct store *store, struct bytes key);
/* Drops all cached values. If the index has lost pages, some stay, and `n` does not become 0. */
void copy_cache_clear(struct copy_cache *cache, struct store *store);

#endif
