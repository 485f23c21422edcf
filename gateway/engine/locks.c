// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/locks.h"

#include "common/check.h"

/* A table that has grown past BUCKETS_KEPT is freed when it is empty. */
enum { BUCKETS_MIN = 16, BUCKETS_KEPT = 4096 };

static struct lock **bucket_of(const struct locks *t, uint64_t hash)
{
    return &t->buckets[hash & (t->buckets_n - 1)];
}

static void insert(const struct locks *t, struct lock *l)
{
    l->next = *bucket_of(t, l->hash);
    *bucket_of(t, l->hash) = l;
}

/* Without memory the chains get longer. */
static void grow(struct locks *t)
{
    struct lock **old = t->buckets;
    size_t old_n = t->buckets_n, n = old_n == 0 ? BUCKETS_MIN : 4 * old_n;
    struct lock **buckets = memory_take(t->memory, n * sizeof(struct lock *));

    if (buckets == NULL) {
        return;
    }
    t->buckets = memset(buckets, 0, n * sizeof(struct lock *));
    t->buckets_n = n;
    for (size_t i = 0; i < old_n; i++) {
        for (struct lock *l = old[i], *next; l != NULL; l = next) {
            next = l->next;
            insert(t, l);
        }
    }
    memory_give(t->memory, old, old_n * sizeof(struct lock *));
}

struct lock *locks_find(const struct locks *t, struct bytes key, uint64_t hash)
{
    struct lock *l = t->n == 0 ? NULL : *bucket_of(t, hash);

    while (l != NULL && (l->hash != hash || !bytes_equal(l->key, key))) {
        l = l->next;
    }
    return l;
}

struct lock *locks_take(struct locks *t, struct bytes key, uint64_t hash)
{
    struct lock *l = locks_find(t, key, hash);

    if (l != NULL) {
        return l;
    }
    if (t->n >= t->buckets_n) {
        grow(t);
    }
    l = t->buckets_n == 0 ? NULL : memory_take(t->memory, sizeof(*l) + key.n);
    if (l != NULL) {
        l->hash = hash;
        l->key = (struct bytes){memcpy(l + 1, key.p, key.n), key.n};
        TAILQ_INIT(&l->holders);
        TAILQ_INIT(&l->waiters);
        insert(t, l);
        t->n++;
    }
    return l;
}

void locks_give(struct locks *t, struct lock *l)
{
    struct lock **at = bucket_of(t, l->hash);

    if (!TAILQ_EMPTY(&l->holders) || !TAILQ_EMPTY(&l->waiters)) {
        return;
    }
    while (*at != l) {
        at = &(*at)->next;
    }
    *at = l->next;
    memory_give(t->memory, l, sizeof(*l) + l->key.n);
    if (--t->n == 0 && t->buckets_n > BUCKETS_KEPT) {
        locks_fini(t);
    }
}

void locks_fini(struct locks *t)
{
    CHECK(t->n == 0);
    memory_give(t->memory, t->buckets, t->buckets_n * sizeof(struct lock *));
    *t = (struct locks){.memory = t->memory};
}
