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
    uint32_t result_at; /* if it writes: the offset of the key's item in the owner's results */
};

/* The key, `owner` and `writes` are set. Several holds of one key are allowed if none writes,
 * or within a chain (STG-61).
 * Returns the owner of another hold of the key, which is its own if there is such a one, or 0. */
uint64_t store_hold(struct store *s, struct store_hold *h);
void store_release(struct store *s, struct store_hold *h);
bool store_has_holds(const struct store *s);

/* Returns the owner of a hold that stops this read or write of the key, or 0. */
uint64_t store_holder(const struct store *s, struct bytes key, bool is_write);
/* Steps through all holds of the key, from NULL on. */
const struct store_hold *store_next_hold(const struct store *s, struct bytes key,
                                         const struct store_hold *after);
/* The same as store_holder for a read of [low, high). An empty `high` is above all keys. */
uint64_t store_range_holder(const struct store *s, struct bytes low, struct bytes high);

/* The owners of holds in a store and all its parts. Their groups share memory, a journal and the
 * requests that wait, so they keep these figures together. */
struct store_holders {
    uint64_t n, result_bytes; /* of those that hold keys now */
    uint64_t opened;          /* It numbers the owners. */
    uint64_t wakeups;         /* releases for which a request was waiting */
    bool awaits_parent;       /* A link waits for a commit that has not arrived (STG-60). */
    uint64_t horizon;         /* STG-5: reads pass the holds of owners above this one. */
};

struct store_holders *store_holders(struct store *s);

#endif
