// SPDX-License-Identifier: Apache-2.0
/* The pages of the arena: runs of them, lists of extents where no run is long enough (STORE-35),
 * and spans that go back to the host (STORE-24). */
#include "common/arithmetic.h"
#include "common/limits.h"
#include "trusted/store/arena/store_arena_internal.h"

enum {
    WORD = SPAN_PAGES,
    SEARCH_SPANS =
        256, /* In a full arena a run is looked for in so many spans beyond its length. */
};

_Static_assert(2 * VALUE_MAX / STORE_PAGE <= UINT16_MAX, "extents are counted in 16 bits");
_Static_assert(STORE_EXTENT_PAGES *STORE_UNIT_MAX <= STORE_PAGE, "an extent can name every page");

/* A whole span became free, or stops being so. */
static void set_span(struct store_arena *a, uint32_t number, bool free)
{
    uint64_t bit = UINT64_C(1) << (number % WORD);
    uint64_t *touched = &a->touched[number / WORD];

    a->free_spans[number / WORD] ^= bit;
    if ((*touched & bit) != 0) {
        a->idle_n += free ? 1 : UINT32_MAX;
    } else if (!free) {
        *touched |= bit;
        a->touched_n++;
    }
    if (span_drains(a, number)) {
        a->draining[number / WORD] ^= bit;
        a->draining_n--;
        a->draining_free -= WORD;
        a->drained++;
    }
}

/* Pages of one span change: n of them from `first` on become free or taken. */
static void set_pages(struct store_arena *a, uint32_t word, unsigned first, unsigned n, bool free)
{
    uint64_t mask = UINT64_MAX >> (WORD - n) << first;
    uint64_t was = a->free_pages[word];
    uint64_t now = was ^ mask;

    CHECK((was & mask) == (free ? 0 : mask)); /* given or taken twice: our own state is wrong */
    a->free_pages[word] = now;
    a->draining_free += span_drains(a, word) ? n : 0;
    if ((was == UINT64_MAX) != (now == UINT64_MAX)) {
        set_span(a, word, free);
    }
}

void store_runs_set(struct store_arena *a, uint64_t page, uint64_t pages_n, bool free)
{
    a->pages_taken += free ? -pages_n : pages_n;
    while (pages_n > 0) {
        unsigned from = (unsigned)(page % WORD);
        unsigned n = pages_n < WORD - from ? (unsigned)pages_n : WORD - from;

        set_pages(a, (uint32_t)(page / WORD), from, n, free);
        page += n;
        pages_n -= n;
    }
    if (free) {
        a->hopeless = 0;
    }
}

static bool reserve(struct store_arena *a, uint64_t from, uint64_t to, bool upwards)
{
    return a->reserve == NULL || store_arena_reserve(a, (uint32_t)from, (uint32_t)to, upwards);
}

/* The pages of a span that may be taken now. */
static uint64_t pages_of_span(const struct store_arena *a, uint32_t word, enum reach reach)
{
    const uint64_t free = a->free_pages[word];

    if (free == 0 || span_drains(a, word) || (reach == REACH_HOLES && free == UINT64_MAX)) {
        return 0;
    }
    return (reach == REACH_ALL && a->may_grow) || store_arena_has_memory(a, word) ? free : 0;
}

uint64_t store_runs_left(const struct store_arena *a, enum reach reach)
{
    const uint64_t taken = a->pages_taken + a->draining_free;
    uint64_t pages = (uint64_t)(reach == REACH_HOLES ? store_arena_used(a) : a->touched_n) * WORD;

    pages = reach == REACH_ALL && a->may_grow ? a->pages_n : pages;
    return pages > taken ? pages - taken : 0;
}

uint64_t store_arena_left(const struct store_arena *a)
{
    return store_runs_left(a, REACH_ALL) + a->draining_free;
}

/* ---- whole spans and runs ---- */

/* Spans come from the end of the arena, runs from its beginning: they meet only when it is full. */
static bool find_span(const struct store_arena *a, bool may_grow, uint32_t *ret_number)
{
    for (size_t i = summary_words(a); i-- > 0;) {
        uint64_t free = may_grow ? a->free_spans[i] : a->free_spans[i] & a->touched[i];

        if (free != 0) {
            *ret_number = (uint32_t)(i * WORD) + 63U - (uint32_t)__builtin_clzll(free);
            return true;
        }
    }
    return false;
}

bool store_runs_find_span(struct store_arena *a, uint32_t *ret_number)
{
    while (
        find_span(a, a->may_grow && (a->touched_n < a->spans_soft || a->idle_n == 0), ret_number)) {
        if (reserve(a, *ret_number, *ret_number + 1, false)) {
            return true;
        }
    }
    return false;
}

/* Looks for a run that lies in the words from `from` on, in `words_n` of them. */
static bool find_run(const struct store_arena *a, uint32_t from, uint64_t words_n, uint64_t pages_n,
                     enum reach reach, uint64_t *ret_page)
{
    uint64_t run = 0; /* free pages directly before the place that is looked at */

    for (uint32_t w = from; w < a->spans_n && w - from < words_n; w++) {
        uint64_t v = pages_of_span(a, w, reach);
        unsigned at = 0;

        while (at < WORD) {
            uint64_t rest = v >> at;

            if (rest == 0) {
                run = 0;
                break;
            }
            unsigned gap = (unsigned)__builtin_ctzll(rest);

            if (gap > 0) {
                run = 0;
                at += gap;
                rest >>= gap;
            }
            unsigned ones = rest == UINT64_MAX ? WORD : (unsigned)__builtin_ctzll(~rest);

            run += ones;
            at += ones;
            if (run >= pages_n) {
                *ret_page = (uint64_t)w * WORD + at - run;
                return true;
            }
        }
    }
    return false;
}

bool store_runs_find(struct store_arena *a, uint64_t pages_n, enum reach reach, uint64_t *ret_page)
{
    const uint64_t words_n = reach == REACH_ALL ? a->spans_n : SEARCH_SPANS + pages_n / WORD;

    if (pages_n > store_runs_left(a, reach) || (a->hopeless != 0 && pages_n >= a->hopeless)) {
        return false;
    }
    do {
        if (!find_run(a, a->cursor, words_n, pages_n, reach, ret_page) &&
            !find_run(a, 0, words_n, pages_n, reach, ret_page)) {
            a->hopeless = reach == REACH_ALL ? (uint32_t)pages_n : a->hopeless;
            return false;
        }
    } while (!reserve(a, *ret_page / WORD, (*ret_page + pages_n - 1) / WORD + 1, true));
    return true;
}

/* ---- extents ---- */

static size_t extents_bytes(uint32_t n)
{
    return sizeof(struct store_extents) + n * sizeof(uint32_t);
}

static struct store_extents *extents_at(const struct store_arena *a, uint32_t ref)
{
    return store_deref(a->heap, ref);
}

/* Returns how many extents the next `pages_n` free pages from the cursor on are; 0 if there are too
 * few. Unless `to` is NULL they are taken, and written there. */
static uint32_t gather(struct store_arena *a, uint32_t pages_n, enum reach reach, uint32_t *to)
{
    uint32_t n = 0, word = a->cursor;

    for (uint32_t i = 0; i < a->spans_n; i++, word = word + 1 < a->spans_n ? word + 1 : 0) {
        for (uint64_t free = pages_of_span(a, word, reach); free != 0; n++) {
            const unsigned first = (unsigned)__builtin_ctzll(free);
            uint32_t len = free == UINT64_MAX ? WORD : (uint32_t)__builtin_ctzll(~(free >> first));

            len = (uint32_t)lesser(len, lesser(pages_n, STORE_EXTENT_PAGES));
            /* NOLINTNEXTLINE(clang-analyzer-core.BitwiseShift): len is not 0. */
            free ^= UINT64_MAX >> (WORD - len) << first;
            pages_n -= len;
            if (to != NULL) {
                to[n] = (word * WORD + first) * STORE_EXTENT_PAGES + len - 1;
                store_runs_set(a, (uint64_t)word * WORD + first, len, false);
                a->cursor = word;
            }
            if (pages_n == 0) {
                return n + 1;
            }
        }
    }
    return 0;
}

bool store_runs_reserve(struct store_arena *a, uint32_t pages_n)
{
    for (uint32_t i = 0; a->reserve != NULL && i < a->spans_n && a->may_grow &&
                         store_runs_left(a, REACH_TOUCHED) < pages_n;
         i++) {
        (void)(store_arena_has_memory(a, i) || reserve(a, i, i + 1, true));
    }
    return store_runs_left(a, REACH_TOUCHED) >= pages_n;
}

static enum err take_extents(struct store_arena *a, uint32_t pages_n, enum reach reach,
                             struct store_place *ret)
{
    struct store_extents *e;
    uint32_t n;

    if (reach == REACH_ALL && a->reserve != NULL) {
        (void)store_runs_reserve(a, pages_n);
        reach = REACH_TOUCHED;
    }
    n = pages_n > store_runs_left(a, reach) ? 0 : gather(a, pages_n, reach, NULL);
    if (n == 0) {
        return ERR_HOST_MEMORY;
    }
    e = heap_alloc_own(a->heap, extents_bytes(n));
    if (e == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    *e = (struct store_extents){.next = a->scattered, .n = (uint16_t)n, .n_max = (uint16_t)n};
    CHECK(gather(a, pages_n, reach, e->extents) == n);
    *ret = (struct store_place){store_ref(a->heap, e), true};
    if (e->next != 0) {
        extents_at(a, e->next)->prev = ret->at;
    }
    a->scattered = ret->at;
    return OK;
}

void store_extents_give(struct store_arena *a, uint32_t ref)
{
    struct store_extents *e = extents_at(a, ref);

    for (uint32_t i = 0; i < e->n; i++) {
        store_runs_set(a, store_extent_page(e->extents[i]), store_extent_len(e->extents[i]), true);
    }
    *(e->prev != 0 ? &extents_at(a, e->prev)->next : &a->scattered) = e->next;
    if (e->next != 0) {
        extents_at(a, e->next)->prev = e->prev;
    }
    heap_free(a->heap, e, extents_bytes(e->n_max));
}

enum err store_runs_take(struct store_arena *a, uint32_t pages_n, enum reach reach,
                         bool may_scatter, struct store_place *ret)
{
    uint64_t page;

    if (!store_runs_find(a, pages_n, reach, &page)) {
        return may_scatter ? take_extents(a, pages_n, reach, ret) : ERR_HOST_MEMORY;
    }
    store_runs_set(a, page, pages_n, false);
    a->cursor = (uint32_t)((page + pages_n - 1) / WORD);
    *ret = place_at(a, page * STORE_PAGE);
    return OK;
}

/* ---- memory that goes back ---- */

/* Spans are taken from the end and runs from the beginning, so what lies between them is the least
 * likely to be wanted again soon; but any will do. */
bool store_arena_trim(struct store_arena *a, uint64_t *ret_off, uint64_t *ret_len)
{
    uint32_t at;
    uint32_t n = 0;
    size_t i = 0;

    if (!store_arena_has_idle(a)) {
        return false;
    }
    while ((a->free_spans[i] & a->touched[i]) == 0) {
        i++;
    }
    at = (uint32_t)(i * WORD) + (uint32_t)__builtin_ctzll(a->free_spans[i] & a->touched[i]);
    while (n < STORE_TRIM_MAX && at + n < a->spans_n && store_arena_has_idle(a)) {
        uint32_t span = at + n;
        uint64_t bit = UINT64_C(1) << (span % WORD);

        if ((a->free_spans[span / WORD] & a->touched[span / WORD] & bit) == 0) {
            break;
        }
        a->touched[span / WORD] &= ~bit;
        a->touched_n--;
        a->idle_n--;
        n++;
    }
    *ret_off = (uint64_t)at * STORE_SPAN;
    *ret_len = (uint64_t)n * STORE_SPAN;
    a->returned += *ret_len;
    return true;
}
