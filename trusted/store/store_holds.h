// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_HOLDS_H
#define TRUSTED_STORE_STORE_HOLDS_H

/*
 * The keys that staged commits hold (STG-4). The store answers HELD to a write of a held key, and
 * to a read if the commit writes the key. The replica then gives no vote, as for a lost key
 * (ABD-20). Walks pass over holds, so whoever answers from a walk asks store_range_holder first.
 */

#include "common/hash_table.h"
#include "trusted/store/store.h"

struct store_hold {
    struct hash_node node; /* first, so that it leads back to the hold */
    struct bytes key;      /* borrowed */
    uint64_t owner;        /* Never 0. Later commits have greater numbers. */
    bool writes;
};

/* The key, `owner` and `writes` are set. Several holds of one key are allowed if none writes. */
void store_hold(struct store *s, struct store_hold *h);
void store_release(struct store *s, struct store_hold *h);
bool store_has_holds(const struct store *s);

/* Returns the owner of a hold that stops this read or write of the key, or 0. */
uint64_t store_holder(const struct store *s, struct bytes key, bool is_write);
/* The same for a read of [low, high). An empty `high` is above all keys. */
uint64_t store_range_holder(const struct store *s, struct bytes low, struct bytes high);

/* STG-5: reads pass the holds of owners above this one, until it is reset to UINT64_MAX. */
void store_set_horizon(struct store *s, uint64_t owner);

#endif
