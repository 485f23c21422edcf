// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_KEY_SET_H
#define ADMIN_REDIS_KEY_SET_H

/* A set of Redis keys that holds only their keyed hashes, in 11 to 22 bytes for each key. */

#include "admin/redis/outcome.h"
#include "common/siphash.h"

/* All zero is an empty set. */
struct key_set {
    uint64_t *slots;
    size_t slots_n, used_n;
    uint8_t seed[SIPHASH_KEY_LEN];
};

/* Returns whether the key is new. Without memory it fails the outcome. */
bool key_set_add(struct key_set *s, struct outcome *o, uint64_t database, struct bytes key);
bool key_set_has(const struct key_set *s, uint64_t database, struct bytes key);
void key_set_clear(struct key_set *s);

#endif
