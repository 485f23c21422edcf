// SPDX-License-Identifier: Apache-2.0
#include "trusted/store/store_burst.h"

#include "trusted/store/store_core.h"

/* Where pages are cold, or keys need the byte of their part, the lookups are only announced. */
static NOINLINE void look_ahead(struct store *s, struct store_burst *b, uint32_t i)
{
    uint32_t n = b->n - i < STORE_PREFETCH_MAX ? b->n - i : STORE_PREFETCH_MAX;

    CHECK(i < b->n);
    b->first = i;
    b->end = i + n;
    b->found = 0;
    if (store_index_is_inside(s->index) && !s->is_part) {
        b->found = store_index_find_many(s->index, b->keys + i, n, b->with_values, b->records);
    } else {
        store_announce(s, b->keys + i, n, b->with_values);
    }
}

RESULT store_burst_read_far(struct store *s, struct store_burst *b, uint32_t i, struct mbytes to,
                            struct store_entry *ret)
{
    if (i >= b->end) {
        look_ahead(s, b, i);
    }
    if ((b->found >> (i - b->first) & 1) != 0) {
        const struct store_record *r = &b->records[i - b->first];

        if (!b->with_values) {
            *ret = store_entry_of(r);
            return OK;
        }
        if (store_read_value(s, r, b->keys[i], to, ret) == OK) {
            return OK;
        }
    }
    return store_burst_read_one(s, b, i, to, ret);
}
