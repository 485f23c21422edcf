// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ACCESS_HOT_KEYS_H
#define TRUSTED_ACCESS_HOT_KEYS_H

/*
 * The keys that a shard or a gateway is asked for most, counted only while the owner looks (ACL-6).
 * It is the Space-Saving algorithm of Metwally, Agrawal and El Abbadi, over a sample that thins out
 * as more requests come.
 */

#include "common/bytes.h"
#include "common/prng.h"

enum { HOT_KEYS_N = 32, HOT_KEY_BYTES = 95 };

struct hot_key {
    uint64_t count;
    uint64_t inherited; /* the part of `count` that belongs to keys which had this entry before */
    uint8_t n;
    uint8_t key[HOT_KEY_BYTES]; /* Longer keys count under their beginning. */
};

struct hot_keys {
    bool is_on;
    uint64_t since_ns, until_ns;
    uint64_t seen, sampled_at, next_at; /* in requests */
    struct prng random;
    struct hot_key keys[HOT_KEYS_N];
};

void hot_keys_count(struct hot_keys *h, struct bytes key);
/* Moves the counts to *to, and counts anew. With NULL it only ends a count that nobody has fetched
 * for a while, and forgets its keys. */
void hot_keys_take(struct hot_keys *h, uint64_t now_ns, struct hot_keys *to);

/* How often the key was certainly used. It is 0 for a key that has inherited most of its count,
 * because that is merely the last one that came by. */
static inline uint64_t hot_key_uses(const struct hot_key *k)
{
    return k->count > 2 * k->inherited ? k->count - k->inherited : 0;
}

#endif
