// SPDX-License-Identifier: Apache-2.0
/* How much of the heap may be taken by what cannot be paged out (STORE-20, STORE-29). */
#include "trusted/store/store_index_internal.h"

enum {
    RESIDENT_MIN_SHARE =
        8,              /* This part of the index's room stays for leaves, which can give way. */
    SPARE_SHARE = 32,   /* New keys of clients leave this part more for copies and deletes. */
    COPIES_IN_WORK = 6, /* of a value that a transaction deletes, at its coordinator */
};

bool store_leaf_cramped(const struct store_index *x)
{
    size_t room = store_index_room(x);

    return x->pager.cold > 0 && heap_held_lasting(x->heap) > room - room / RESIDENT_MIN_SHARE;
}

/* New keys of clients must also leave room to read, copy and delete the longest value, but no
 * more than the index itself has of what stays. */
static size_t lasting_max(const struct store_index *x, bool most)
{
    size_t room = store_index_room(x), left = room / RESIDENT_MIN_SHARE;
    size_t work = (size_t)x->longest * COPIES_IN_WORK;
    size_t own = x->bytes > store_index_leaf_bytes(x) ? x->bytes - store_index_leaf_bytes(x) : 0;

    if (most) {
        return room - left - room / SPARE_SHARE / 2;
    }
    work = work < own ? work : own;
    left = (work > left ? work : left) + room / SPARE_SHARE;
    return room > left ? room - left : 0;
}

bool store_index_is_tight(const struct store_index *x, bool can_page, bool most)
{
    size_t spare = store_index_room(x) / (most ? 2 * SPARE_SHARE : SPARE_SHARE);
    size_t free = heap_limit(x->heap) - heap_held(x->heap) + store_cache_bytes(&x->cache);

    if (x->pager.cold > 0 && heap_held_lasting(x->heap) > lasting_max(x, most)) {
        return true;
    }
    return !can_page && free < x->pager.reserve + spare;
}

unsigned store_index_fill(const struct store_index *x)
{
    return x->pager.cold == 0
               ? 0
               : (unsigned)(heap_held_lasting(x->heap) * 1000 / (lasting_max(x, false) + 1));
}
