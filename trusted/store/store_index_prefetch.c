// SPDX-License-Identifier: Apache-2.0
#include "common/prefetch.h"
#include "trusted/store/store_index_internal.h"

/*
 * Lookups that are about to come, made in steps: each step asks for the memory that the next one
 * needs. The first lookups of a run go side by side, and wait hardly longer than one of them would.
 * The later ones make a step between two operations, so their memory comes during other work. That
 * also keeps the prefetches apart, which matters on processors that drop those of a dense burst.
 *
 * Copies of cold leaves are opened, so that the values can be asked for as well. What is read here
 * is read again by the lookup itself, from the processor's caches; only the way from the root is
 * not gone twice.
 */

/* A set of the announced lookups, a bit for each. */
typedef uint32_t lookups;

static unsigned take_first(lookups *set)
{
    unsigned i = (unsigned)__builtin_ctz(*set);

    *set &= *set - 1;
    return i;
}

/* ---- steps, each of which returns the stage that follows ---- */

static STORE_INLINE enum store_stage at_child(const struct store_index *x, uint32_t ref)
{
    if (store_is_cold(ref)) {
        __builtin_prefetch(node_at(x, ref & ~STORE_REF_COLD));
        return STORE_STAGE_DESCRIPTOR;
    }
    (void)enter(x, ref, STORE_HEAD_LINES + 1);
    return STORE_STAGE_NODE;
}

static STORE_INLINE enum store_stage at_parent(const struct store_index *x, struct store_hint *hint,
                                               struct store_node *node, struct bytes key)
{
    hint->parent = node;
    hint->at = store_node_route(node, key);
    if (hint->at == 0) {
        return at_child(x, child(node, hint->at));
    }
    __builtin_prefetch(store_node_payload(node, hint->at - 1));
    return STORE_STAGE_CHILD;
}

/* The upper levels are few nodes, which stay in the processor's caches. */
static STORE_INLINE enum store_stage at_root(struct store_index *x, struct store_hint *hint,
                                             struct bytes key)
{
    struct store_node *node = node_at(x, x->root);

    if (x->depth < 2) {
        return x->depth == 0 ? STORE_STAGE_DONE : at_parent(x, hint, node, key);
    }
    for (uint32_t level = 2; level < x->depth; level++) {
        node = enter(x, child(node, store_node_route(node, key)), STORE_INNER_LINES);
    }
    hint->parent = node;
    hint->at = store_node_route(node, key);
    (void)enter(x, child(node, hint->at), STORE_INNER_LINES);
    return STORE_STAGE_NODE;
}

/* A copy of its record spares a read the leaf, but not a write. */
static enum store_stage at_bucket(struct store_index *x, struct store_hint *hint, struct bytes key)
{
    const struct store_cached *known = store_cache_find(&x->cache, &hint->hash);

    if (known != NULL) {
        store_fetch_value(x, (const uint8_t *)&known->record);
    }
    return known != NULL && (known->lender != 0 || !x->hints.for_writes) ? STORE_STAGE_DONE
                                                                         : at_root(x, hint, key);
}

/* Notes the entry whose head is the key's, or the next one. False: there is none. */
static STORE_INLINE bool guess_entry(struct store_hint *hint, const struct store_node *leaf,
                                     struct bytes key)
{
    hint->entry = store_node_bound(leaf, store_head_of(store_node_suffix(leaf, key)));
    return hint->entry < leaf->n;
}

static STORE_INLINE enum store_stage at_node(struct store_index *x, struct store_hint *hint,
                                             struct store_node *node, struct bytes key)
{
    CHECK(key.n >= node->prefix_len);
    if (node->leaf == 0) {
        return at_parent(x, hint, node, key);
    }
    if (!guess_entry(hint, node, key)) {
        return STORE_STAGE_DONE;
    }
    store_fetch_record(node, hint->entry);
    return STORE_STAGE_RECORD;
}

static enum store_stage at_descriptor(const struct store_index *x, uint32_t ref)
{
    return store_fetch_page(x, ref) ? STORE_STAGE_PAGE : STORE_STAGE_DONE;
}

static enum store_stage at_page(struct store_index *x, struct store_hint *hint, uint32_t ref,
                                struct bytes key)
{
    struct store_node *leaf = store_leaf_prefetch(x, ref, (unsigned)(hint - x->hints.hint));

    if (leaf != NULL && guess_entry(hint, leaf, key)) {
        store_fetch_value(x, store_node_payload(leaf, hint->entry));
    }
    return STORE_STAGE_DONE;
}

/* The store may have changed since the step before. A parent that is still known leads to the key,
 * but its child may be another block by now, or have gone out or come in. */
static STORE_INLINE enum store_stage step(struct store_index *x, struct store_hint *hint,
                                          struct bytes key)
{
    if (hint->stage == STORE_STAGE_BUCKET) {
        return at_bucket(x, hint, key);
    }
    if (hint->parent == NULL) {
        return STORE_STAGE_DONE;
    }
    uint32_t ref = child(hint->parent, hint->at);

    if (hint->stage == STORE_STAGE_CHILD) {
        return at_child(x, ref);
    }
    if (store_is_cold(ref)) {
        return hint->stage == STORE_STAGE_PAGE ? at_page(x, hint, ref, key) : at_descriptor(x, ref);
    }
    struct store_node *node = node_at(x, ref);

    if (hint->stage != STORE_STAGE_RECORD) {
        return at_node(x, hint, node, key);
    }
    if (hint->entry < node->n) {
        store_fetch_value(x, store_node_payload(node, hint->entry));
    }
    return STORE_STAGE_DONE;
}

/* What is remembered of a long key. It is a key too, and nearly always leads to the same leaf. */
static inline size_t kept_len(size_t key_len)
{
    return key_len < STORE_HINT_KEY_MAX ? key_len : STORE_HINT_KEY_MAX;
}

/* `keys` NULL: they go by what is remembered of their keys. */
static void step_all(struct store_index *x, const struct bytes *keys)
{
    lookups rest = x->hints.under_way, left = 0;

    while (rest != 0) {
        unsigned i = take_first(&rest);
        struct store_hint *hint = &x->hints.hint[i];
        const struct bytes kept = {hint->key, kept_len(hint->key_len)};

        hint->stage = step(x, hint, keys != NULL ? keys[i] : kept);
        left |= (lookups)(hint->stage != STORE_STAGE_DONE) << i;
    }
    x->hints.under_way = left;
}

/* ---- what is remembered ---- */

static STORE_INLINE struct store_ends ends_of(struct bytes key)
{
    struct store_ends ends = {0};

    if (key.n >= sizeof(ends.last)) {
        return (struct store_ends){store_word_at(key.p),
                                   store_word_at(key.p + key.n - sizeof(ends.last))};
    }
    for (size_t i = 0; i < key.n; i++) {
        ends.last = ends.last << 8 | key.p[i];
    }
    return ends;
}

/* Remembers the key, and makes the first step of its lookup. All steps must go by the same
 * `way_len` bytes of it, because a node takes for granted that a key has its prefix. */
static void announce(struct store_index *x, struct bytes key, size_t way_len)
{
    struct store_hints *all = &x->hints;
    const unsigned i = all->announced++ % STORE_HINTS_MAX;
    struct store_hint *hint = &all->hint[i];

    all->n += all->n < STORE_HINTS_MAX;
    all->misses = 0;
    hint->ends = ends_of(key);
    hint->key_len = key.n;
    hint->parent = NULL;
    hint->hashed = x->cache.chunks_n > 0;
    bytes_copy(hint->key, (struct bytes){key.p, kept_len(key.n)});
    if (hint->hashed) {
        store_cache_hash(&x->cache, key, &hint->hash);
        store_cache_fetch(&x->cache, &hint->hash);
        hint->stage = STORE_STAGE_BUCKET;
    } else {
        hint->stage = at_root(x, hint, (struct bytes){key.p, way_len});
    }
    all->under_way &= ~(1U << i);
    all->under_way |= (lookups)(hint->stage != STORE_STAGE_DONE) << i;
}

void store_index_prefetch(struct store_index *x, const struct bytes *keys, size_t n)
{
    struct store_hints *all = &x->hints;

    CHECK(n <= STORE_HINTS_MAX);
    /* Runs resemble the one before. */
    all->for_writes = all->writes > all->announced / 2;
    all->writes = 0;
    store_hints_clear(all);
    for (size_t i = 0; i < n; i++) {
        announce(x, keys[i], keys[i].n);
    }
    while (all->under_way != 0) {
        step_all(x, keys);
    }
}

void store_index_prefetch_next(struct store_index *x, struct bytes key)
{
    step_all(x, NULL);
    if (key.n != 0) {
        announce(x, key, kept_len(key.n));
    }
}

struct store_hint *store_hints_search(struct store_hints *all, struct bytes key)
{
    const struct store_ends ends = ends_of(key);
    uint32_t i = all->next;

    do {
        struct store_hint *hint = &all->hint[i];

        if (hint->ends.last == ends.last && hint->ends.first == ends.first &&
            hint->key_len == key.n &&
            (key.n <= sizeof(ends) ||
             (key.n <= sizeof(hint->key) && memcmp(hint->key, key.p, key.n) == 0))) {
            all->next = i;
            return hint;
        }
        i = i + 1 < all->n ? i + 1 : 0;
    } while (i != all->next);
    if (++all->misses >= STORE_HINTS_MAX) {
        store_hints_clear(all);
    }
    return NULL;
}

void store_index_forget_ways(struct store_index *x, const struct store_node *node)
{
    for (uint32_t i = 0; i < x->hints.n; i++) {
        if (x->hints.hint[i].parent == node) {
            x->hints.hint[i].parent = NULL;
        }
    }
}
