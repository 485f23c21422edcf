// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_KEY_CACHE_H
#define GATEWAY_OBJECTS_KEY_CACHE_H

/* A set-associative cache of small facts about keys, by their hashes. */

#include "client/avocado.h"
#include "gateway/resp/buffer.h"

enum { KEY_CACHE_WAYS = 4 };

struct key_fact {
    uint64_t id;
    uint64_t stamp; /* The fact with the lowest one in its set is replaced first. */
    union {
        struct avo_tag version; /* engine/reads.c */
        struct {                /* engine/dates.h */
            int64_t date_ms;
            uint64_t late_ms; /* The key ends at most so long after the date. */
        };
        struct { /* commands/string/hyperloglog_commands.c */
            uint64_t digest;
            int64_t count;
        };
    };
};

struct key_cache {
    size_t sets_n;
    struct key_fact sets[][KEY_CACHE_WAYS];
};

/* NULL: out of memory. */
struct key_cache *key_cache_new(struct memory *m, size_t sets_n);
void key_cache_free(struct memory *m, struct key_cache *c); /* NULL is allowed. */

static inline struct key_fact *key_cache_set(struct key_cache *c, uint64_t hash)
{
    return c->sets[hash % c->sets_n];
}

/* The fact with this id in the key's set, or else the one that it should replace. */
static inline struct key_fact *key_cache_slot(struct key_cache *c, uint64_t hash, uint64_t id)
{
    struct key_fact *set = key_cache_set(c, hash), *f = set;

    for (size_t i = 1; i < KEY_CACHE_WAYS && f->id != id; i++) {
        f = set[i].id == id || set[i].stamp < f->stamp ? &set[i] : f;
    }
    return f;
}

#endif
