// SPDX-License-Identifier: Apache-2.0
/* Which pages are free. Runs are found in the order of their addresses, so that movable blocks
 * gather at the top of the heap and all others at its bottom (STORE-34). */
#include "trusted/mem/heap_internal.h"

#include "common/check.h"

enum { WORD = 64 };

enum wanted { FREE, FREE_OR_MOVABLE, MOVABLE };

static uint64_t word_of(const struct heap *h, uint32_t word, enum wanted wanted)
{
    return (wanted == MOVABLE ? 0 : h->maps[word].free) |
           (wanted == FREE ? 0 : h->maps[word].movable);
}

/* The first page in [from, to) that is wanted, or that is not; `to` if there is none. */
static uint32_t next(const struct heap *h, uint32_t from, uint32_t to, enum wanted wanted, bool is)
{
    for (; from < to; from += WORD - from % WORD) {
        uint64_t bits = (word_of(h, from / WORD, wanted) ^ (is ? 0 : UINT64_MAX)) >> from % WORD;

        if (bits != 0) {
            from += (uint32_t)__builtin_ctzll(bits);
            break;
        }
    }
    return from < to ? from : to;
}

/* The page behind the last one in [from, to) that is free, or that is not; `from` if none. */
static uint32_t previous(const struct heap *h, uint32_t from, uint32_t to, bool is_free)
{
    for (; to > from; to = (to - 1) / WORD * WORD) {
        uint64_t bits = (h->maps[(to - 1) / WORD].free ^ (is_free ? 0 : UINT64_MAX))
                        << (WORD - 1 - (to - 1) % WORD);

        if (bits != 0) {
            to -= (uint32_t)__builtin_clzll(bits);
            break;
        }
    }
    return to > from ? to : from;
}

/* The pages of [from, to) that lie in the word of `from`. */
static uint64_t mask_of(uint32_t from, uint32_t to)
{
    uint32_t n = to - from < WORD ? to - from : WORD;

    return UINT64_MAX >> (WORD - n) << from % WORD;
}

static uint32_t count_free(const struct heap *h, uint32_t from, uint32_t to)
{
    uint32_t n = 0;

    for (; from < to; from += WORD - from % WORD) {
        n += (uint32_t)__builtin_popcountll(h->maps[from / WORD].free & mask_of(from, to));
    }
    return n;
}

static void flip(struct heap *h, uint32_t page, uint32_t len, bool is_free, bool is_movable)
{
    for (uint32_t at = page; at < page + len; at += WORD - at % WORD) {
        struct heap_map *m = &h->maps[at / WORD];
        uint64_t mask = mask_of(at, page + len);

        CHECK((m->free & mask) == (is_free ? mask : 0));
        m->free ^= mask;
        m->movable ^= is_movable ? mask : 0;
    }
}

static uint32_t lowest(const struct heap *h, uint32_t from, uint32_t len, enum wanted wanted)
{
    for (;;) {
        uint32_t page = next(h, from, h->pages_n, wanted, true);

        if (len > h->pages_n - page) {
            return HEAP_NONE;
        }
        from = next(h, page, page + len, wanted, false);
        if (from == page + len) {
            return page;
        }
    }
}

void heap_runs_init(struct heap *h)
{
    h->border = h->high = h->free_low = h->pages_n;
    flip(h, 0, h->pages_n, false, false);
}

uint32_t heap_runs_take(struct heap *h, uint32_t len)
{
    uint32_t page;

    h->low = next(h, h->low, h->pages_n, FREE, true);
    page = lowest(h, h->low, len, FREE);
    if (page != HEAP_NONE) {
        flip(h, page, len, true, false);
        h->free_low -= page < h->border ? len : 0;
    }
    return page;
}

uint32_t heap_runs_take_movable(struct heap *h, uint32_t len, uint32_t spare)
{
    uint32_t end = h->high = previous(h, 0, h->high, true);
    uint32_t page;

    while (end >= len && (page = previous(h, end - len, end, false)) != end - len) {
        end = previous(h, 0, page, true);
    }
    if (end < len) {
        return HEAP_NONE;
    }
    page = end - len;
    if (page < h->border) {
        uint32_t left = h->free_low - count_free(h, page, h->border);

        if (left < spare) {
            return HEAP_NONE;
        }
        h->border = page;
        h->free_low = left;
    }
    flip(h, page, len, true, true);
    return page;
}

void heap_runs_give(struct heap *h, uint32_t page, uint32_t len)
{
    CHECK(len != 0 && page < h->pages_n && len <= h->pages_n - page);
    flip(h, page, len, false, h->pages[page].kind == HEAP_MOVABLE);
    for (uint32_t i = 0; i < len && i < HEAP_SLAB_PAGES_MAX; i++) {
        h->pages[page + i].kind = HEAP_INNER;
    }
    h->low = page < h->low ? page : h->low;
    h->high = page + len > h->high ? page + len : h->high;
    h->free_low += page < h->border ? len : 0;
    if (page == h->border) {
        h->border = heap_runs_next_movable(h, page);
        h->free_low += count_free(h, page, h->border);
    }
}

uint32_t heap_runs_next_movable(const struct heap *h, uint32_t from)
{
    return next(h, from, h->pages_n, MOVABLE, true);
}

uint32_t heap_runs_window(const struct heap *h, uint32_t from, uint32_t len)
{
    return lowest(h, from, len, FREE_OR_MOVABLE);
}
