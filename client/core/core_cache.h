// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CORE_CORE_CACHE_H
#define CLIENT_CORE_CORE_CACHE_H

/*
 * Copies of the values that this client has read or written last (CHK-4, PCH-4). The cache never
 * answers a read by itself. It lets replicas say that a key has not changed, or leave out a value
 * whose version the client has. It also lets a conditional write travel as a patch.
 */

#include "client/core/core_look.h"
#include "common/hash_table.h"
#include "trusted/wire/client_wire.h"

#include <sys/queue.h>

struct read_key;

enum { CACHED_STRING_MIN = 1200, SEEN_STRINGS = 256 };

/* CHK-4: one replica has shown the version of a copy at this cursor. */
struct copy_proof {
    uint64_t cursor;  /* 0: there is none */
    uint64_t ends_ms; /* on the clock of that cursor; 0: the key has no time to live */
};

/* The key and the value follow it. Reads share it, and may outlive its place in the cache. */
struct cached_copy {
    struct look_values block; /* first, so that it leads back to the copy */
    struct hash_node node;
    struct copy_proof proofs[LOOK_CALLS_MAX];
    uint8_t places[LOOK_CALLS_MAX]; /* of the proofs */
    uint8_t kind;
    bool is_used; /* since it has last been the oldest */
    uint16_t key_len;
    TAILQ_ENTRY(cached_copy) link;
};

struct core_cache {
    struct hash_table by_key;
    TAILQ_HEAD(, cached_copy) by_age;
    size_t bytes;
    uint64_t cleared_ns;         /* by core_speed_clock */
    bool is_full;                /* The last new copy has displaced another. */
    uint32_t offers_n;           /* of short strings since then */
    uint32_t seen[SEEN_STRINGS]; /* hashes of the versions of long strings that were read lately */
};

/* A value that a replica has shown. */
struct cache_offer {
    struct bytes key, value;
    struct tag version;
    uint8_t kind;
    bool is_for_write; /* It is about to be replaced, so only a patch could use it. */
    uint64_t began_ns; /* when its request left, by core_speed_clock */
    uint64_t hash;     /* of the key; 0: not known */
};

static inline struct bytes cached_value(const struct cached_copy *e)
{
    return (struct bytes){(const uint8_t *)(e + 1) + e->key_len, e->block.value_len};
}

/* The proof of the replica at this place, or NULL. */
static inline struct copy_proof *cached_proof(struct cached_copy *e, uint8_t place)
{
    for (size_t i = 0; i < LOOK_CALLS_MAX; i++) {
        if (e->places[i] == place && e->proofs[i].cursor != 0) {
            return &e->proofs[i];
        }
    }
    return NULL;
}

void core_cache_clear(struct core *c);
/* Keeps only a little, for a client that is idle. */
void core_cache_trim(struct core *c);
/* Remembers the value of the operation's key under the operation's tag, if that is worthwhile.
 * `began_ns` is when its request left. */
void core_cache_add(struct core *c, const struct op *o, struct bytes value, uint64_t began_ns);
/* The same for what a check has found. Returns the copy, until the next call, or NULL. An older
 * copy of the key may then still be cached. */
struct cached_copy *core_cache_offer(struct core *c, const struct cache_offer *m);
/* The same for the values that a staged commit has changed. */
void core_cache_add_commit(struct core *c, const struct op *o);
/* Takes a copy out of the cache, unless it has left it already. NULL is allowed. */
void core_cache_drop(struct core *c, struct cached_copy *e);
/* A lookup has several steps, so that those of many keys can wait for memory together. The first
 * returns the hash for the others. The last returns the copy or NULL, and counts it as used. */
uint64_t core_cache_hash(const struct core *c, struct bytes key);
void core_cache_prefetch(const struct core *c, struct read_key *const *keys, uint32_t n);
struct cached_copy *core_cache_find(struct core *c, struct bytes key, uint64_t hash);
/* Lends the cached value, if there is one, to a get that has none. */
void core_cache_lend(struct core *c, struct op *o);
/* Replaces the value of a write's first request by a patch, if its base is cached. */
void core_cache_patch(struct core *c, struct op *o, struct client_request *m);

#endif
