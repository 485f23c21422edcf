// SPDX-License-Identifier: Apache-2.0
/*
 * The lookups of a burst where leaves are cold (STORE-32). The cache is asked for all keys first,
 * and knows most of them. The others go down the tree together.
 *
 * In a store this large the page tables are out of the processor's caches too. A prefetch holds up
 * what follows it until its address is translated, but prefetches that stand next to each other are
 * translated side by side. So addresses are collected first, and then touched at once (ADR 11).
 */
#include "trusted/store/store_index_internal.h"

enum {
    PROBES_GROUP = 8,
    TOUCHES_MAX = 16, /* Of more prefetches in a row, some are dropped. */
    VALUES_AHEAD = 3,
};

static STORE_INLINE uint32_t at_most(uint32_t n, uint32_t most)
{
    return n < most ? n : most;
}

static STORE_INLINE void touch(const void *const *addresses, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        __builtin_prefetch(addresses[i]);
    }
}

/* Groups follow each other at the distance of one step, and hashing fills the waits. */
static FLATTEN void ask_cache(struct store_cache *c, struct store_sieve *s,
                              const struct bytes *keys, uint32_t n)
{
    uint32_t ended = 0, chosen = 0, begun = 0;
    uint64_t found = 0;

    while (ended < n) {
        const uint32_t end = at_most(begun + PROBES_GROUP, n);

        for (uint32_t k = begun; k < end; k++) {
            store_cache_hash(c, keys[k], &s->probes[k].hash);
        }
        for (uint32_t k = begun; k < end; k++) {
            store_probe_begin(c, &s->probes[k]);
        }
        for (; ended < chosen; ended++) {
            found |= (uint64_t)store_probe_end(c, &s->probes[ended], &s->records[ended]) << ended;
        }
        for (uint32_t k = begun; k < end; k++) {
            __builtin_prefetch(s->probes[k].bucket);
        }
        for (; chosen < begun; chosen++) {
            store_probe_choose(&s->probes[chosen]);
        }
        begun = end;
    }
    s->found = found;
}

static STORE_INLINE void find_parent(const struct store_index *x, struct store_way *w,
                                     struct bytes key)
{
    w->parent = node_at(x, x->root);
    for (uint32_t level = 1; level < x->depth; level++) {
        w->parent = enter(x, child(w->parent, store_node_route(w->parent, key)), STORE_INNER_LINES);
    }
}

static STORE_INLINE void find_child(struct store_way *w, struct bytes key)
{
    w->at = (uint16_t)store_node_route(w->parent, key);
    if (w->at > 0) {
        __builtin_prefetch(store_node_payload(w->parent, w->at - 1U));
    }
}

/* The leaf if it is inside, or its descriptor. */
static STORE_INLINE const void *child_of(const struct store_index *x, const struct store_way *w)
{
    return node_at(x, child(w->parent, w->at) & ~STORE_REF_COLD);
}

/* The leaf, wherever it lies. */
static STORE_INLINE const void *leaf_of(const struct store_index *x, const struct store_way *w)
{
    const struct store_cold *cold = child_of(x, w);

    return store_is_cold(child(w->parent, w->at)) && cold->block != 0
               ? store_arena_at(x->pager.arena, cold->place)
               : (const void *)cold;
}

static STORE_INLINE void fetch_leaf(const struct store_index *x, const struct store_way *w)
{
    const uint32_t ref = child(w->parent, w->at);

    if (store_is_cold(ref)) {
        (void)store_fetch_page(x, ref);
    } else {
        prefetch(node_at(x, ref), STORE_PAGE_SOFT * 3 / 4);
    }
}

static STORE_INLINE void find_record(struct store_index *x, struct store_sieve *s,
                                     const struct store_way *w, struct bytes key)
{
    const uint8_t *payload = store_index_find_below(x, w, key, &s->probes[w->key].hash);

    if (payload != NULL) {
        s->records[w->key] = store_record_load(payload);
        s->found |= UINT64_C(1) << w->key;
    } else if (!x->lost) {
        s->absent |= UINT64_C(1) << w->key;
    }
}

/* A lookup may move leaves in or out, but inner nodes stay. So a way ends at the parent, and every
 * step reads the child anew. */
static void ask_leaves(struct store_index *x, struct store_sieve *s, const struct bytes *keys,
                       uint64_t *left)
{
    struct store_way ways[TOUCHES_MAX];
    const void *addresses[TOUCHES_MAX];
    uint32_t n = 0;

    for (; n < TOUCHES_MAX && *left != 0; n++, *left &= *left - 1) {
        ways[n].key = (uint8_t)__builtin_ctzll(*left);
        find_parent(x, &ways[n], keys[ways[n].key]);
    }
    for (uint32_t i = 0; i < n; i++) {
        find_child(&ways[i], keys[ways[i].key]);
    }
    for (uint32_t i = 0; i < n; i++) {
        __builtin_prefetch(child_of(x, &ways[i]));
    }
    for (uint32_t i = 0; i < n; i++) {
        addresses[i] = leaf_of(x, &ways[i]);
    }
    touch(addresses, n);
    for (uint32_t i = 0; i <= n; i++) { /* A page comes while the one before it is opened. */
        if (i < n) {
            fetch_leaf(x, &ways[i]);
        }
        if (i > 0) {
            find_record(x, s, &ways[i - 1], keys[ways[i - 1].key]);
        }
    }
}

void store_index_sift(struct store_index *x, struct store_sieve *s, const struct bytes *keys,
                      uint32_t n)
{
    CHECK(n - 1 < STORE_SIEVE_MAX && x->depth > 0);
    s->found = s->absent = 0;
    if (x->cache.chunks_n > 0) {
        ask_cache(&x->cache, s, keys, n);
    } else { /* The first chunk can come with any of the lookups. */
        for (uint32_t k = 0; k < n; k++) {
            store_cache_hash(&x->cache, keys[k], &s->probes[k].hash);
        }
    }
    for (uint64_t left = ~s->found & UINT64_MAX >> (STORE_SIEVE_MAX - n); left != 0;) {
        ask_leaves(x, s, keys, &left);
    }
}

static void touch_values(const struct store_index *x, const struct store_sieve *s, uint32_t from)
{
    const void *addresses[TOUCHES_MAX];
    uint32_t n = 0;

    for (uint32_t i = from; i < from + TOUCHES_MAX && i < STORE_SIEVE_MAX; i++) {
        if (store_sieve_has(s->found, i) && store_record_is_outside(&s->records[i])) {
            addresses[n++] = store_arena_near(x->pager.arena, s->records[i].place);
        }
    }
    touch(addresses, n);
    PREFETCHES_COUNT();
}

uint32_t store_index_fetch_sifted(const struct store_index *x, const struct store_sieve *s,
                                  uint32_t i, uint32_t asked)
{
    if (asked == 0) {
        touch_values(x, s, 0);
    }
    for (; asked <= i + VALUES_AHEAD && asked < STORE_SIEVE_MAX; asked++) {
        if (asked % TOUCHES_MAX == TOUCHES_MAX - VALUES_AHEAD) {
            touch_values(x, s, asked + VALUES_AHEAD);
        }
        if (store_sieve_has(s->found, asked)) {
            store_fetch_value(x, (const uint8_t *)&s->records[asked]);
        }
    }
    return asked;
}
