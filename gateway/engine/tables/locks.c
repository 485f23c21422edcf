// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/tables/locks.h"

#include "common/check.h"

/* A table that has grown past BUCKETS_KEPT is freed when it is empty. */
enum { BUCKETS_KEPT = 4096 };

struct lock *locks_find(const struct locks *t, struct bytes key, uint64_t hash)
{
    struct hash_node *node = hash_table_find(&t->table, hash);

    while (node != NULL && !bytes_equal(((struct lock *)node)->key, key)) {
        node = hash_node_next(node);
    }
    return (struct lock *)node;
}

struct lock *locks_take(struct locks *t, struct bytes key, uint64_t hash)
{
    struct lock *l = locks_find(t, key, hash);

    if (l != NULL) {
        return l;
    }
    l = memory_take(t->memory, sizeof(*l) + key.n);
    if (l != NULL) {
        l->node.hash = hash;
        l->key = (struct bytes){memcpy(l + 1, key.p, key.n), key.n};
        TAILQ_INIT(&l->holders);
        TAILQ_INIT(&l->waiters);
        hash_table_add(&t->table, memory_buckets(t->memory), &l->node);
    }
    return l;
}

void locks_give(struct locks *t, struct lock *l)
{
    if (!TAILQ_EMPTY(&l->holders) || !TAILQ_EMPTY(&l->waiters)) {
        return;
    }
    hash_table_remove(&t->table, &l->node);
    memory_give(t->memory, l, sizeof(*l) + l->key.n);
    if (t->table.n == 0 && t->table.mask >= BUCKETS_KEPT) {
        locks_fini(t);
    }
}

void locks_fini(struct locks *t)
{
    CHECK(t->table.n == 0);
    hash_table_trim(&t->table, memory_buckets(t->memory));
}
