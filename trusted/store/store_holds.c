// SPDX-License-Identifier: Apache-2.0
#include "trusted/store/store_holds.h"

#include "trusted/mem/heap_buckets.h"
#include "trusted/store/store_core.h"

/* The hash is keyed, so that no client can aim at one bucket. */
static uint64_t hash_of(const struct store *s, struct bytes key)
{
    return siphash(s->core->hold_secret, key);
}

void store_hold(struct store *s, struct store_hold *h)
{
    h->node.hash = hash_of(s, h->key);
    hash_table_add(&s->holds, heap_buckets(s->heap), &h->node);
}

void store_release(struct store *s, struct store_hold *h)
{
    hash_table_remove(&s->holds, &h->node);
    hash_table_trim(&s->holds, heap_buckets(s->heap));
}

bool store_has_holds(const struct store *s)
{
    return s->holds.n != 0;
}

static bool stops(const struct store *s, const struct store_hold *h, bool is_write)
{
    if (is_write) {
        return !planted(s->plants, STORE_PLANT_HELD_WRITTEN);
    }
    return h->writes && h->owner <= s->core->holders.horizon;
}

uint64_t store_holder(const struct store *s, struct bytes key, bool is_write)
{
    if (s->holds.n == 0 || (!is_write && planted(s->plants, STORE_PLANT_HELD_READ))) {
        return 0;
    }
    for (const struct hash_node *n = hash_table_find(&s->holds, hash_of(s, key)); n != NULL;
         n = hash_node_next(n)) {
        const struct store_hold *h = (const struct store_hold *)n;

        if (stops(s, h, is_write) && bytes_equal(h->key, key)) {
            return h->owner;
        }
    }
    return 0;
}

uint64_t store_range_holder(const struct store *s, struct bytes low, struct bytes high)
{
    if (s->holds.n == 0 || planted(s->plants, STORE_PLANT_HELD_SCANNED)) {
        return 0;
    }
    for (const struct hash_node *n = hash_table_walk(&s->holds, NULL); n != NULL;
         n = hash_table_walk(&s->holds, n)) {
        const struct store_hold *h = (const struct store_hold *)n;

        if (stops(s, h, false) && bytes_compare(h->key, low) >= 0 &&
            (high.n == 0 || bytes_compare(h->key, high) < 0)) {
            return h->owner;
        }
    }
    return 0;
}

struct store_holders *store_holders(struct store *s)
{
    return &s->core->holders;
}
