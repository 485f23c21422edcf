// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_TABLES_LOCKS_H
#define GATEWAY_ENGINE_TABLES_LOCKS_H

/* The keys that this gateway's batches hold or wait for (GW-18). They save conflicts between the
 * batches of one gateway. No result depends on them, because the store checks every commit. */

#include "gateway/resp/memory_buckets.h"

#include <sys/queue.h>

TAILQ_HEAD(copies, copy);

struct lock {
    struct hash_node node; /* first, so that the node leads back to the lock */
    struct copies holders; /* one writer or any readers, and then those that settle */
    struct copies waiters;
    struct bytes key; /* its bytes follow */
};

struct locks {
    struct memory *memory;
    struct hash_table table;
};

struct lock *locks_find(const struct locks *t, struct bytes key, uint64_t hash);
/* Makes the lock if there is none. NULL: out of memory. */
struct lock *locks_take(struct locks *t, struct bytes key, uint64_t hash);
/* Frees the lock unless it is held or waited for. */
void locks_give(struct locks *t, struct lock *l);
void locks_fini(struct locks *t);

#endif
