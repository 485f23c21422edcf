// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_ARENA_STORE_ARENA_INTERNAL_H
#define TRUSTED_STORE_ARENA_STORE_ARENA_INTERNAL_H

/*
 * Inside of the arena:
 *
 *   store_arena.c    slots, and the functions that choose between slots and pages
 *   store_runs.c     pages: runs, extents, and memory that goes back to the host
 *   store_drain.c    which spans compaction empties
 *   store_reserve.c  spans that the host must allocate before they are touched
 */

#include "trusted/store/arena/store_arena.h"

enum { SPAN_PAGES = STORE_SPAN / STORE_PAGE };

_Static_assert(SPAN_PAGES == 64, "a span is one word of pages");

/* Slots of one class in one span. */
struct span {
    uint32_t next; /* references, among the class's spans that have a free slot and do not drain */
    uint32_t prev;
    uint32_t number;
    uint16_t block; /* bytes */
    uint16_t taken_n;
    uint8_t class_;
    uint8_t hint;         /* no word below this one has a free slot */
    uint64_t free_bits[]; /* bit i says that slot i is free */
};

/* Which free pages may be taken; each includes those before it. */
enum reach {
    REACH_HOLES,   /* those of spans that are in use */
    REACH_TOUCHED, /* those that the host has memory for */
    REACH_ALL,
};

static inline struct span *span_of(const struct store_arena *a, uint32_t ref)
{
    return store_deref(a->heap, ref);
}

static inline size_t summary_words(const struct store_arena *a)
{
    return (a->spans_n + 63) / 64;
}

static inline bool span_drains(const struct store_arena *a, uint32_t span)
{
    return a->draining_n != 0 && (a->draining[span / 64] >> (span % 64) & 1) != 0;
}

static inline struct store_place place_at(const struct store_arena *a, uint64_t offset)
{
    return (struct store_place){.at = (uint32_t)(offset >> __builtin_ctzll(a->unit))};
}

static inline uint32_t pages_of(uint32_t block)
{
    return (block + STORE_PAGE - 1) / STORE_PAGE;
}

void store_span_link(struct store_arena *a, struct span *s);
void store_span_unlink(struct store_arena *a, struct span *s);

/* Pages become free, or taken. */
void store_runs_set(struct store_arena *a, uint64_t page, uint64_t pages_n, bool free);
/* Find a free span, or a run, that the host has memory for; they take nothing. */
bool store_runs_find_span(struct store_arena *a, uint32_t *ret_number);
bool store_runs_find(struct store_arena *a, uint64_t pages_n, enum reach reach, uint64_t *ret_page);
/* How many free pages there are within reach, at most. */
uint64_t store_runs_left(const struct store_arena *a, enum reach reach);
/* Has the host allocate spans until so many pages are within REACH_TOUCHED; false if they are
 * not. */
bool store_runs_reserve(struct store_arena *a, uint32_t pages_n);
/* Takes a run, or else extents if `may_scatter`. HOST_MEMORY, ENCLAVE_MEMORY */
enum err store_runs_take(struct store_arena *a, uint32_t pages_n, enum reach reach,
                         bool may_scatter, struct store_place *ret);
void store_extents_give(struct store_arena *a, uint32_t ref);

#endif
