// SPDX-License-Identifier: Apache-2.0
/* What every write and read-modify-write has to know about a collection that is under way. */
#include "trusted/abd/gc/abd_listed.h"

const struct abd_listed *abd_listed_find(const struct abd *a, struct bytes key)
{
    uint32_t low = 0, high = a->gc.listed_n;

    while (low < high) {
        uint32_t mid = (low + high) / 2;
        int c = bytes_compare(abd_listed_key(a, &a->gc.listed[mid]), key);

        if (c == 0) {
            return &a->gc.listed[mid];
        }
        if (c < 0) {
            low = mid + 1;
        } else {
            high = mid;
        }
    }
    return NULL;
}

bool abd_gc_is_dead(const struct abd *a, struct bytes key, struct tag tag)
{
    const struct abd_listed *l = a->gc.listed_n == 0 ? NULL : abd_listed_find(a, key);

    return l != NULL && tag_compare(l->tag, tag) == 0;
}

uint32_t abd_gc_epoch(const struct abd *a)
{
    return a->gc.gc;
}

void abd_collect_wake(struct abd *a)
{
    if (a->gc.collect.rests) {
        a->gc.collect.rests = false;
        a->gc.collect.at_ns = a->now_ns + a->config.collect_ns;
    }
}

void abd_gc_note_waiter(struct abd *a)
{
    if (!a->gc.is_awaited) {
        a->gc.is_awaited = true;
        a->gc.collect.at_ns = lesser(a->gc.collect.at_ns, a->gc.overdue_ns);
    }
}
