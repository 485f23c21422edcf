// SPDX-License-Identifier: Apache-2.0
#include "trusted/store/store_burst.h"

#include "trusted/store/store_core.h"

/* STORE-28. A run begins anew where keys were left out. */
static void announce(struct store *s, struct store_burst *b, uint32_t i)
{
    const struct store_finds *f = &b->finds;
    const uint32_t left = f->n - i;

    if (!b->is_announced || i != b->end) {
        store_announce(s, f->keys + i, left < STORE_AHEAD ? left : STORE_AHEAD, f->with_values);
    }
    store_prefetch_next(s, left > STORE_AHEAD ? f->keys[i + STORE_AHEAD] : (struct bytes){0});
    b->is_announced = true;
    b->end = i + 1;
}

/* Where pages are cold, or keys need the byte of their part, the lookups are only announced. */
static NOINLINE void look_ahead(struct store *s, struct store_burst *b, uint32_t i)
{
    struct store_finds *f = &b->finds;
    const uint32_t group = i / STORE_FINDS_GROUP;

    CHECK(i < f->n);
    if (b->end == 0) {
        b->is_inside = !s->is_part && store_index_is_inside(s->index);
        b->reshapes = s->index->reshapes;
        b->is_announced = false;
        f->turns = 0;
    }
    /* Between two reads somebody may have needed memory, for which leaves went out. */
    b->is_inside &= b->reshapes == s->index->reshapes;
    if (!b->is_inside) {
        announce(s, b, i);
        return;
    }
    /* Values have one turn more to arrive. */
    while (f->turns < group + STORE_FINDS_STEPS + f->with_values) {
        store_index_find_more(s->index, f);
    }
    b->end = (group + 1) * STORE_FINDS_GROUP;
}

RESULT store_burst_read_far(struct store *s, struct store_burst *b, uint32_t i, struct mbytes to,
                            struct store_entry *ret)
{
    const struct store_finds *f = &b->finds;

    if (i >= b->end) {
        look_ahead(s, b, i);
    }
    if (b->is_inside && f->found[i % STORE_FINDS_MAX]) {
        const struct store_record *r = &f->records[i % STORE_FINDS_MAX];

        if (!f->with_values) {
            *ret = store_entry_of(r);
            return OK;
        }
        if (store_read_value(s, r, f->keys[i], to, ret) == OK) {
            return OK;
        }
    }
    return store_burst_read_one(s, b, i, to, ret);
}
