// SPDX-License-Identifier: Apache-2.0
#include "trusted/store/store_sample.h"

#include "trusted/store/store_core.h"
#include "trusted/store/store_ref.h"
#include "trusted/store/store_search.h"
#include "trusted/wire/key_space.h"
#include "trusted/wire/txn_wire.h"

enum { SAMPLE_LEAVES_MAX = 16 };

/* The key of entry i of an inner node. */
static size_t write_separator(struct store_node *node, unsigned i, uint8_t *to)
{
    const struct store_cell cell = store_node_cell(node, i, STORE_CHILD_LEN);
    const struct bytes prefix = store_node_prefix(node);

    memcpy(to, prefix.p, prefix.n);
    store_node_write_suffix(&cell, to + prefix.n);
    return prefix.n + cell.suffix_len;
}

void store_sample(struct store *s, struct bytes start, struct bytes end, struct prng *prng,
                  struct store_sample *ret)
{
    const struct store_index *x = s->index;
    const size_t skip = s->is_part;
    uint8_t *low = ret->low_bytes, *high = ret->high_bytes;
    size_t low_n = skip + start.n, high_n = skip + end.n;
    uint32_t ref = x->root;
    /* A bound is compared only in the nodes to which it is routed. */
    bool at_low = low_n != 0, at_high = high_n != 0;

    low[0] = s->part;
    high[0] = (uint8_t)(s->part + (end.n == 0));
    bytes_copy(low + skip, start);
    bytes_copy(high + skip, end);
    ret->weight = 1;
    for (uint32_t level = 0; level < x->depth; level++) {
        struct store_node *node = store_deref(x->heap, ref);
        unsigned from = at_low ? store_node_route(node, (struct bytes){low, low_n}) : 0;
        unsigned to = at_high ? store_node_route(node, (struct bytes){high, high_n}) : node->n;
        unsigned at = from + (unsigned)prng_below(prng, to - from + 1);

        ref = node->first;
        if (at > 0) {
            memcpy(&ref, store_node_payload(node, at - 1), sizeof(ref));
        }
        if (at > from) {
            low_n = write_separator(node, at - 1, low);
            at_low = false;
        }
        if (at < to) {
            high_n = write_separator(node, at, high);
            at_high = false;
        }
        ret->weight *= to - from + 1;
    }
    ret->low = (struct bytes){low + skip, low_n - skip};
    ret->high = (struct bytes){high + skip, high_n - skip};
    if (skip != 0 && low[0] != s->part) { /* The leaf is the first one of the next part. */
        high[1] = 0;
        ret->high.n = 1;
    }
}

/* A reservoir of one key. */
struct draw {
    struct store *store;
    struct prng *prng;
    uint64_t weight; /* of all keys that it has seen */
    struct mbytes key;
};

/* Offers it the keys of the first random leaf of [start, end) that has some. */
static void draw_within(struct draw *d, struct bytes start, struct bytes end)
{
    const uint64_t weight_before = d->weight;
    struct store_sample leaf;
    struct store_walk w;

    if (end.n != 0 && bytes_compare(start, end) >= 0) {
        return;
    }
    for (unsigned i = 0; i < SAMPLE_LEAVES_MAX && d->weight == weight_before; i++) {
        store_sample(d->store, start, end, d->prng, &leaf);
        store_walk_begin(leaf.low, leaf.high, false, &w);
        while (store_walk_next(d->store, &w) == OK) {
            if (w.entry.tombstone || txn_is_record_key(w.key)) {
                continue;
            }
            d->weight += leaf.weight;
            if (prng_below(d->prng, d->weight) < leaf.weight) {
                bytes_copy(d->key.p, w.key);
                d->key.n = w.key.n;
            }
        }
        if (leaf.weight == 1) { /* The range has no other leaf. */
            return;
        }
    }
}

struct bytes store_sample_key(struct store *s, struct bytes start, struct bytes end,
                              bool skips_spaces, struct prng *prng, uint8_t to[static KEY_MAX])
{
    const struct bytes below = key_spaces_begin(), above = key_spaces_end();
    struct draw d = {.store = s, .prng = prng, .key.p = to};

    if (skips_spaces) { /* They lie in the midst of database 0. */
        draw_within(&d, start, end.n != 0 && bytes_compare(end, below) < 0 ? end : below);
        start = bytes_compare(start, above) > 0 ? start : above;
    }
    draw_within(&d, start, end);
    return (struct bytes){to, d.key.n};
}

uint64_t store_shortfall(const struct store *s, uint32_t share)
{
    const struct store_arena *a = s->arena;
    uint64_t wanted = store_arena_live(a) + (a->pages_kept + a->pages_limit / share) * STORE_PAGE;

    return wanted > a->pages_limit * STORE_PAGE ? wanted - a->pages_limit * STORE_PAGE : 0;
}

unsigned store_enclave_fill(const struct store *s)
{
    return store_index_fill(s->index);
}
