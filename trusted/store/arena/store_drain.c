// SPDX-License-Identifier: Apache-2.0
/* Chooses the spans that compaction empties (STORE-27). */
#include "trusted/store/arena/store_arena_internal.h"

enum {
    GRADES = 8,                    /* of how full a span is */
    OF_PAGES = STORE_SLOT_CLASSES, /* the kind of spans that hold runs and extents */
};

/* How many spans of a kind are to be emptied: those of a grade below `below`, and `at` more of
 * that grade. */
struct quota {
    uint32_t spans[GRADES];
    uint64_t taken;
    uint32_t units_n; /* slots or pages of a span */
    uint32_t below, at;
};

struct usage {
    unsigned kind;
    uint32_t taken_n, units_n;
};

uint64_t store_arena_waste(const struct store_arena *a)
{
    return a->slots_free +
           (store_arena_is_over(a) ? store_runs_left(a, REACH_HOLES) * STORE_PAGE : 0);
}

bool store_arena_is_sparse(const struct store_arena *a)
{
    if (store_arena_is_over(a)) {
        return store_arena_waste(a) > STORE_SPAN + a->pages_limit * STORE_PAGE / STORE_SPARSE_TIGHT;
    }
    return a->slots_free > STORE_SPARSE_MIN && a->slots_free > a->slots_bytes / STORE_SPARSE_SHARE;
}

/* False for a span that is free, or that is left alone. */
static bool usage_of(const struct store_arena *a, uint32_t number, struct usage *ret)
{
    const uint64_t free = a->free_pages[number];

    if (a->span_at[number] != 0) {
        const struct span *s = span_of(a, a->span_at[number]);

        *ret = (struct usage){s->class_, s->taken_n, STORE_SPAN / s->block};
        return true;
    }
    *ret = (struct usage){OF_PAGES, SPAN_PAGES - (uint32_t)__builtin_popcountll(free), SPAN_PAGES};
    return free != 0 && free != UINT64_MAX && store_arena_is_over(a) &&
           store_arena_has_memory(a, number);
}

static unsigned grade_of(const struct usage *u)
{
    return u->taken_n * (GRADES - 1U) / u->units_n;
}

static void set_quota(struct quota *q, bool is_over)
{
    uint32_t spans_n = 0;
    uint32_t need = q->units_n == 0 ? 0 : (uint32_t)((q->taken + q->units_n - 1) / q->units_n);
    uint32_t left;

    for (unsigned g = 0; g < GRADES; g++) {
        spans_n += q->spans[g];
    }
    need += is_over ? 0 : need / 16 + 1; /* some room for what is written meanwhile */
    left = spans_n > need ? spans_n - need : 0;
    while (q->below < GRADES - 1 && q->spans[q->below] <= left) {
        left -= q->spans[q->below++];
    }
    q->at = left;
}

static void mark(struct store_arena *a, uint32_t number, bool drains)
{
    const uint64_t free = (uint64_t)__builtin_popcountll(a->free_pages[number]);
    struct span *s = a->span_at[number] == 0 ? NULL : span_of(a, a->span_at[number]);

    a->draining[number / 64] ^= UINT64_C(1) << (number % 64);
    a->draining_n += drains ? 1 : UINT32_MAX;
    a->draining_free += drains ? free : -free;
    if (s != NULL && s->taken_n < STORE_SPAN / s->block) {
        (drains ? store_span_unlink : store_span_link)(a, s);
    }
}

void store_arena_drain_begin(struct store_arena *a)
{
    struct quota quotas[OF_PAGES + 1] = {0};
    struct usage u;

    for (uint32_t i = 0; i < a->spans_n; i++) {
        if (usage_of(a, i, &u)) {
            quotas[u.kind].spans[grade_of(&u)]++;
            quotas[u.kind].taken += u.taken_n;
            quotas[u.kind].units_n = u.units_n;
        }
    }
    for (unsigned kind = 0; kind <= OF_PAGES; kind++) {
        set_quota(&quotas[kind], store_arena_is_over(a));
    }
    for (uint32_t i = 0; i < a->spans_n; i++) {
        if (usage_of(a, i, &u)) {
            struct quota *q = &quotas[u.kind];

            if (grade_of(&u) < q->below || (grade_of(&u) == q->below && q->at > 0)) {
                q->at -= grade_of(&u) == q->below;
                mark(a, i, true);
            }
        }
    }
}

void store_arena_drain_end(struct store_arena *a)
{
    for (uint32_t i = 0; i < a->spans_n && a->draining_n > 0; i++) {
        if (span_drains(a, i)) {
            mark(a, i, false);
        }
    }
    a->hopeless = 0;
}

bool store_arena_is_draining(const struct store_arena *a, struct store_place place, uint32_t block)
{
    const uint64_t offset = place.at * a->unit;

    if (!place.is_scattered) { /* The spans between its first and its last are full. */
        return span_drains(a, (uint32_t)(offset / STORE_SPAN)) ||
               span_drains(a, (uint32_t)((offset + block - 1) / STORE_SPAN));
    }
    const struct store_extents *e = store_deref(a->heap, place.at);

    for (uint32_t i = 0; i < e->n; i++) {
        if (span_drains(a, store_extent_page(e->extents[i]) / SPAN_PAGES)) {
            return true;
        }
    }
    return false;
}
