// SPDX-License-Identifier: Apache-2.0
/*
 * The lookups of a burst (STORE-32), in groups that follow each other at the distance of one step.
 * Each step asks for the memory that the next one needs, which comes while the other groups move.
 *
 *   turn t:   group t-3     group t-2     group t-1     group t
 *             record        entry         leaf          parent of the leaf
 */
#include "trusted/store/store_index_internal.h"

_Static_assert(STORE_FINDS_MAX / STORE_FINDS_GROUP >= STORE_FINDS_STEPS, "each has its place");

static STORE_INLINE void find_parent(const struct store_index *x, struct store_finds *f, size_t i)
{
    struct store_node *node = node_at(x, x->root);

    for (uint32_t level = 1; level < x->depth; level++) {
        node = enter(x, child(node, store_node_route(node, f->keys[i])), STORE_INNER_LINES);
    }
    f->nodes[i % STORE_FINDS_MAX] = node;
}

static STORE_INLINE void find_leaf(const struct store_index *x, struct store_finds *f, size_t i)
{
    struct store_node **node = &f->nodes[i % STORE_FINDS_MAX];

    if (x->depth > 0) {
        *node = enter(x, child(*node, store_node_route(*node, f->keys[i])), STORE_HEAD_LINES + 1);
    }
}

static STORE_INLINE void find_entry(struct store_finds *f, size_t i)
{
    struct store_node *leaf = f->nodes[i % STORE_FINDS_MAX];
    unsigned at = store_node_bound(leaf, store_head_of(store_node_suffix(leaf, f->keys[i])));

    f->entries[i % STORE_FINDS_MAX] = (uint16_t)at;
    if (at < leaf->n) {
        store_fetch_record(leaf, at);
    }
}

static STORE_INLINE void find_record(struct store_index *x, struct store_finds *f, size_t i)
{
    const size_t place = i % STORE_FINDS_MAX;
    struct store_node *leaf = f->nodes[place];
    struct store_position p = store_leaf_search_from(leaf, f->keys[i], f->entries[place]);

    f->found[place] = p.found;
    if (p.found) {
        const uint8_t *payload = store_node_payload(leaf, p.at);

        if (f->with_values) {
            store_fetch_value(x, payload);
        }
        f->records[place] = store_record_load(payload);
        use(x, leaf);
    }
}

/* Where the keys end that have made this many steps after the turn; the last group has made one. */
static size_t end_of(const struct store_finds *f, uint32_t turns, uint32_t steps)
{
    size_t end = turns < steps ? 0 : (size_t)(turns - steps + 1) * STORE_FINDS_GROUP;

    return end < f->n ? end : f->n;
}

void store_index_find_more(struct store_index *x, struct store_finds *f)
{
    const uint32_t t = f->turns++;

    CHECK(store_index_is_inside(x));
    for (size_t i = end_of(f, t, 4), end = end_of(f, t + 1, 4); i < end; i++) {
        find_record(x, f, i);
    }
    for (size_t i = end_of(f, t, 3), end = end_of(f, t + 1, 3); i < end; i++) {
        find_entry(f, i);
    }
    for (size_t i = end_of(f, t, 2), end = end_of(f, t + 1, 2); i < end; i++) {
        find_leaf(x, f, i);
    }
    for (size_t i = end_of(f, t, 1), end = end_of(f, t + 1, 1); i < end; i++) {
        find_parent(x, f, i);
    }
}
