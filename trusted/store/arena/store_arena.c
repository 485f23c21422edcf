// SPDX-License-Identifier: Apache-2.0
#include "trusted/store/arena/store_arena_internal.h"

#include "common/arithmetic.h"

#include <string.h>

enum { WORD = 64, HOST_PER_ENCLAVE_BYTE = 2048 };

_Static_assert((STORE_PADDED_SLOT_MAX + STORE_BLOCK_EXTRA) * 7 <= STORE_SPAN,
               "the largest class wastes an eighth of its spans at most");
_Static_assert(STORE_SPAN / (16 + STORE_BLOCK_EXTRA) <= WORD * UINT8_MAX, "the hint fits");

static unsigned log2_floor(uint32_t n)
{
    return 31U - (unsigned)__builtin_clz(n);
}

/* Classes are numbered in the order of their padded lengths: 16, 32, ..., 256, 288, ..., 7680. */
static unsigned class_of(uint32_t padded)
{
    if (padded <= 256) {
        return padded / 16 - 1;
    }
    unsigned lg = log2_floor(padded - 1);

    return 16 + (lg - 8) * 8 + ((padded - 1) >> (lg - 3)) - 8;
}

static size_t span_bytes(uint32_t block)
{
    return sizeof(struct span) + (STORE_SPAN / block + WORD - 1) / WORD * sizeof(uint64_t);
}

void store_span_link(struct store_arena *a, struct span *s)
{
    uint32_t ref = store_ref(a->heap, s);
    uint32_t *head = &a->partial[s->class_];

    s->prev = 0;
    s->next = *head;
    if (*head != 0) {
        span_of(a, *head)->prev = ref;
    }
    *head = ref;
}

void store_span_unlink(struct store_arena *a, struct span *s)
{
    if (s->prev != 0) {
        span_of(a, s->prev)->next = s->next;
    } else {
        a->partial[s->class_] = s->next;
    }
    if (s->next != 0) {
        span_of(a, s->next)->prev = s->prev;
    }
}

static void note_slot_bytes(struct store_arena *a, uint32_t span, uint16_t bytes)
{
    if (a->slot_bytes != NULL) {
        a->slot_bytes[span] = bytes;
    }
}

static enum err add_span(struct store_arena *a, unsigned class_, uint32_t block)
{
    uint32_t slots_n = STORE_SPAN / block;
    uint32_t number;
    struct span *s;

    if (!store_runs_find_span(a, &number)) {
        return ERR_HOST_MEMORY;
    }
    s = heap_alloc_own(a->heap, span_bytes(block));
    if (s == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    memset(s, 0, span_bytes(block));
    s->number = number;
    s->block = (uint16_t)block;
    s->class_ = (uint8_t)class_;
    for (uint32_t i = 0; i < slots_n; i++) {
        s->free_bits[i / WORD] |= UINT64_C(1) << (i % WORD);
    }
    a->span_at[number] = store_ref(a->heap, s);
    note_slot_bytes(a, number, s->block);
    a->slots_bytes += STORE_SPAN;
    a->slots_free += (uint64_t)slots_n * block;
    store_runs_set(a, (uint64_t)number * WORD, WORD, false);
    store_span_link(a, s);
    return OK;
}

static void drop_span(struct store_arena *a, struct span *s)
{
    if (!span_drains(a, s->number)) {
        store_span_unlink(a, s);
    }
    a->slots_bytes -= STORE_SPAN;
    a->slots_free -= (uint64_t)(STORE_SPAN / s->block) * s->block;
    a->span_at[s->number] = 0;
    note_slot_bytes(a, s->number, 0);
    store_runs_set(a, (uint64_t)s->number * WORD, WORD, true);
    heap_free(a->heap, s, span_bytes(s->block));
}

/* The class has a span with a free slot. */
static struct store_place take_slot(struct store_arena *a, unsigned class_)
{
    struct span *s = span_of(a, a->partial[class_]);
    const uint32_t block = s->block;
    unsigned word = s->hint;

    while (s->free_bits[word] == 0) {
        word++;
    }
    unsigned slot = word * WORD + (unsigned)__builtin_ctzll(s->free_bits[word]);

    s->free_bits[word] &= s->free_bits[word] - 1;
    s->hint = (uint8_t)word;
    s->taken_n++;
    a->slots_free -= block;
    if (s->taken_n == STORE_SPAN / block) {
        store_span_unlink(a, s);
    }
    return place_at(a, (uint64_t)s->number * STORE_SPAN + (uint64_t)slot * block);
}

static void give_slot(struct store_arena *a, struct span *s, uint32_t place)
{
    uint32_t slots_n = STORE_SPAN / s->block;
    uint32_t off = (uint32_t)(store_arena_offset(a, place) % STORE_SPAN);
    uint32_t slot = off / s->block;
    uint32_t word = slot / WORD;
    uint64_t bit = UINT64_C(1) << (slot % WORD);

    CHECK(slot < slots_n && off % s->block == 0 && (s->free_bits[word] & bit) == 0);
    if (s->taken_n == slots_n && !span_drains(a, s->number)) {
        store_span_link(a, s);
    }
    a->slots_free += s->block;
    s->free_bits[word] |= bit;
    if (word < s->hint) {
        s->hint = (uint8_t)word;
    }
    s->taken_n--;
    if (s->taken_n == 0) {
        drop_span(a, s);
    }
}

enum err store_arena_init(struct store_arena *a, struct heap *heap, uint8_t *base, uint64_t bytes)
{
    /* The tables take 14 bytes for each span, and must leave most of the heap for keys. */
    const uint64_t most =
        greater((uint64_t)STORE_UNIT << 32, heap_limit(heap) * (uint64_t)HOST_PER_ENCLAVE_BYTE);
    uint64_t pages_n = lesser(bytes, lesser(most, STORE_ARENA_MAX)) / STORE_PAGE;

    *a = (struct store_arena){
        .heap = heap,
        .unit = STORE_UNIT,
        .pages_n = pages_n,
        .pages_share = pages_n,
        .pages_taken = pages_n,
        .spans_n = (uint32_t)((pages_n + WORD - 1) / WORD),
        .may_grow = true,
        .idle_min = STORE_IDLE_MIN,
    };
    a->base = base;
    while (a->unit << 32 < pages_n * STORE_PAGE) {
        a->unit *= 2;
    }
    store_arena_limit(a, pages_n);
    if (pages_n == 0) {
        return OK; /* a store that holds no values, only keys */
    }
    a->free_pages = heap_zalloc(heap, a->spans_n * sizeof(*a->free_pages));
    a->free_spans = heap_zalloc(heap, summary_words(a) * sizeof(*a->free_spans));
    a->touched = heap_zalloc(heap, summary_words(a) * sizeof(*a->touched));
    a->draining = heap_zalloc(heap, summary_words(a) * sizeof(*a->draining));
    a->span_at = heap_zalloc(heap, a->spans_n * sizeof(*a->span_at));
    if (a->unit > STORE_UNIT) {
        a->slot_bytes = heap_zalloc(heap, a->spans_n * sizeof(*a->slot_bytes));
    }
    if (a->free_pages == NULL || a->free_spans == NULL || a->touched == NULL ||
        a->draining == NULL || a->span_at == NULL ||
        (a->unit > STORE_UNIT && a->slot_bytes == NULL)) {
        store_arena_fini(a);
        return ERR_ENCLAVE_MEMORY;
    }
    store_runs_set(a, 0, pages_n, true);
    return OK;
}

void store_arena_fini(struct store_arena *a)
{
    while (a->scattered != 0) {
        store_extents_give(a, a->scattered);
    }
    for (uint32_t i = 0; i < a->spans_n && a->span_at != NULL; i++) {
        if (a->span_at[i] != 0) {
            struct span *s = span_of(a, a->span_at[i]);

            heap_free(a->heap, s, span_bytes(s->block));
        }
    }
    heap_free(a->heap, a->free_pages, a->spans_n * sizeof(*a->free_pages));
    heap_free(a->heap, a->free_spans, summary_words(a) * sizeof(*a->free_spans));
    heap_free(a->heap, a->touched, summary_words(a) * sizeof(*a->touched));
    heap_free(a->heap, a->draining, summary_words(a) * sizeof(*a->draining));
    heap_free(a->heap, a->span_at, a->spans_n * sizeof(*a->span_at));
    heap_free(a->heap, a->slot_bytes, a->spans_n * sizeof(*a->slot_bytes));
    *a = (struct store_arena){0};
}

/* At the limit the holes are filled before the host is asked for more. */
static enum err take_pages(struct store_arena *a, uint32_t block, bool may_scatter,
                           struct store_place *ret)
{
    if (a->touched_n >= a->spans_soft &&
        store_runs_take(a, pages_of(block), REACH_TOUCHED, may_scatter, ret) == OK) {
        return OK;
    }
    return store_runs_take(a, pages_of(block), REACH_ALL, may_scatter, ret);
}

static enum err take(struct store_arena *a, uint32_t padded, uint32_t block,
                     struct store_place *ret)
{
    enum err err = OK;

    if (padded > STORE_PADDED_SLOT_MAX) {
        return take_pages(a, block, !planted(a->plants, STORE_PLANT_NO_EXTENTS), ret);
    }
    if (a->partial[class_of(padded)] == 0) {
        err = add_span(a, class_of(padded), (uint32_t)greater(block, a->unit));
    }
    if (err != OK) { /* Holes are better than a refusal. */
        return take_pages(a, block, false, ret) == OK ? OK : err;
    }
    *ret = take_slot(a, class_of(padded));
    return OK;
}

enum err store_arena_take(struct store_arena *a, uint32_t padded, uint32_t block,
                          struct store_place *ret)
{
    enum err err = take(a, padded, block, ret);

    if (err != OK && a->draining_n != 0) {
        store_arena_drain_end(a); /* there may be room after all */
        err = take(a, padded, block, ret);
    }
    return err;
}

enum err store_arena_take_tight(struct store_arena *a, uint32_t padded, uint32_t block,
                                struct store_place *ret)
{
    if (padded > STORE_PADDED_SLOT_MAX) {
        return store_runs_take(a, pages_of(block), REACH_HOLES, true, ret);
    }
    if (a->partial[class_of(padded)] == 0) {
        return ERR_HOST_MEMORY;
    }
    *ret = take_slot(a, class_of(padded));
    return OK;
}

void store_arena_give(struct store_arena *a, struct store_place place, uint32_t block)
{
    if (place.is_scattered) {
        store_extents_give(a, place.at);
        return;
    }
    uint32_t span = a->span_at[place.at * a->unit / STORE_SPAN];

    if (span != 0) {
        give_slot(a, span_of(a, span), place.at);
    } else {
        store_runs_set(a, place.at * a->unit / STORE_PAGE, pages_of(block), true);
    }
}

/* The extents keep their list, which is as long as it was. */
static void shorten_extents(struct store_arena *a, uint32_t ref, uint32_t pages_n)
{
    struct store_extents *e = store_deref(a->heap, ref);
    uint32_t i = 0;

    for (; store_extent_len(e->extents[i]) < pages_n; i++) {
        pages_n -= store_extent_len(e->extents[i]);
    }
    const uint32_t tail = store_extent_len(e->extents[i]) - pages_n;

    store_runs_set(a, store_extent_page(e->extents[i]) + pages_n, tail, true);
    e->extents[i] -= tail;
    while (e->n > i + 1) {
        e->n--;
        store_runs_set(a, store_extent_page(e->extents[e->n]), store_extent_len(e->extents[e->n]),
                       true);
    }
}

bool store_arena_reuse(struct store_arena *a, struct store_place place, uint32_t was,
                       uint32_t block)
{
    uint32_t span = place.is_scattered ? 0 : a->span_at[place.at * a->unit / STORE_SPAN];
    uint32_t had = pages_of(was);
    uint32_t need = pages_of(block);

    if (span != 0) {
        return block <= span_of(a, span)->block;
    }
    if (need < had && place.is_scattered) {
        shorten_extents(a, place.at, need);
    } else if (need < had) {
        store_runs_set(a, place.at * a->unit / STORE_PAGE + need, had - need, true);
    }
    return need <= had;
}

uint32_t store_arena_fresh_pages(const struct store_arena *a, uint32_t padded, uint32_t block)
{
    if (padded > STORE_PADDED_SLOT_MAX) {
        return pages_of(block);
    }
    return a->partial[class_of(padded)] != 0 ? 0 : SPAN_PAGES;
}

bool store_arena_is_backed(struct store_arena *a, uint32_t padded, uint32_t block)
{
    if (padded > STORE_PADDED_SLOT_MAX) {
        const uint32_t n = pages_of(block);
        const bool is_tight = a->touched_n >= a->spans_soft;

        return ((!is_tight && store_runs_find(a, n, REACH_ALL, &(uint64_t){0})) ||
                store_runs_reserve(a, n)) &&
               store_arena_has_margin(a, block);
    }
    return a->partial[class_of(padded)] != 0 ||
           (store_runs_find_span(a, &(uint32_t){0}) && store_arena_has_margin(a, STORE_SPAN));
}

void store_arena_may_grow(struct store_arena *a, bool may)
{
    a->hopeless = may == a->may_grow ? a->hopeless : 0;
    a->may_grow = may;
}

void store_arena_limit(struct store_arena *a, uint64_t pages)
{
    const uint64_t most = pages / STORE_KEPT_MAX, share = pages / STORE_KEPT_SHARE;
    uint64_t least = most < STORE_KEPT_MIN / STORE_PAGE ? most : STORE_KEPT_MIN / STORE_PAGE;

    least = least > a->pages_spare ? least - a->pages_spare : 0;
    a->pages_limit = pages;
    a->pages_kept = share > least ? share : least;
    a->spans_soft = (uint32_t)((pages - a->pages_kept / 2) / SPAN_PAGES);
}
