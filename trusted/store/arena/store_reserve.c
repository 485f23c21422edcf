// SPDX-License-Identifier: Apache-2.0
/* Spans that the host must allocate before they are touched (STORE-33). */
#include "trusted/store/arena/store_arena.h"

enum { STEP = 8 }; /* spans of the margin that are asked for together */

/* Spans that have memory are left out, because the host may overwrite what it allocates. */
static bool allocate(struct store_arena *a, uint32_t from, uint32_t to)
{
    to = to < a->spans_n ? to : a->spans_n;
    for (uint32_t low = from; low < to; low++) {
        uint32_t high = low;

        while (high < to && !store_arena_has_memory(a, high)) {
            high++;
        }
        if (high > low &&
            !a->reserve(a->host, (uint64_t)low * STORE_SPAN, (uint64_t)(high - low) * STORE_SPAN)) {
            store_arena_may_grow(a, false);
            return false;
        }
        a->touched_n += high - low;
        a->idle_n += high - low;
        for (; low < high; low++) {
            a->touched[low / 64] |= UINT64_C(1) << (low % 64);
        }
    }
    return true;
}

bool store_arena_reserve(struct store_arena *a, uint32_t from, uint32_t to, bool upwards)
{
    uint32_t step = (upwards ? to : from) / STEP;

    if (!allocate(a, from, to)) {
        return false;
    }
    /* Below span 0 the numbers wrap, and name no span. */
    for (uint32_t i = 0; i <= STORE_MARGIN / STEP && a->may_grow; i++) {
        (void)allocate(a, step * STEP, step * STEP + STEP);
        step += upwards ? 1 : UINT32_MAX;
    }
    return true;
}

bool store_arena_has_margin(const struct store_arena *a, uint32_t block)
{
    uint64_t has = (uint64_t)a->touched_n * STORE_SPAN, taken = a->pages_taken * STORE_PAGE;
    uint64_t most = has / STORE_KEPT_MAX, margin = (uint64_t)STORE_MARGIN * STORE_SPAN;

    return a->may_grow || has >= taken + block + (margin < most ? margin : most);
}
