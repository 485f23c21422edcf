// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_ARENA_STORE_ARENA_H
#define TRUSTED_STORE_ARENA_STORE_ARENA_H

/*
 * Allocator of host memory whose whole state lies in the enclave heap: what the host does to the
 * arena can damage values, never this (STORE-9). It hands out places, not pointers.
 *
 *   arena   | span 64 KiB | span 64 KiB | ...              one word of `free_pages` each
 *   span    | slot | slot | slot | ... | rest |            blocks of one class, one bit each; or
 *           | page 1 KiB | page | ... 64 of them           runs of pages, which may cross spans
 *
 * Blocks of up to STORE_SLOT_MAX bytes share spans by class and take O(1); larger ones take runs of
 * pages, found by a scan of 64 pages a step that begins where the last one ended, or else a list of
 * extents. A span whose last slot is given back becomes 64 free pages again. Nothing here remembers
 * one block's size: the caller gives it back.
 */

#include "common/plant.h"
#include "common/result.h"
#include "trusted/store/store_ref.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    STORE_UNIT = 8, /* bytes that one step of a place stands for, at least */
    STORE_UNIT_MAX = 64,
    STORE_PAGE = 1024,
    STORE_SPAN = 64 * STORE_PAGE,
    STORE_PADDED_SLOT_MAX = 7680, /* larger padded values take runs of pages */
    STORE_SLOT_CLASSES = 55,
    STORE_EXTENT_PAGES = 16,    /* at most, which leaves 28 bits for the first page */
    STORE_BLOCK_EXTRA = 24,     /* counter and one authentication tag */
    STORE_IDLE_MIN = 16,        /* spans that are kept for the next value rather than given back */
    STORE_IDLE_SHARE = 8,       /* or this part of those in use, if that is more */
    STORE_TRIM_MAX = 32,        /* spans given back at once */
    STORE_MARGIN = 16,          /* spans that are reserved ahead of those that are needed */
    STORE_SPARSE_MIN = 1 << 20, /* free bytes in slots that are worth moving values for, */
    STORE_SPARSE_SHARE = 3,     /* if they are this part of all slots; */
    STORE_SPARSE_TIGHT = 128,   /* at the limit, this part of the limit is enough */
    STORE_KEPT_SHARE = 32,      /* part of the arena that clients do not fill (STORE-29), */
    STORE_KEPT_MIN = 1 << 20,   /* or, with the spare pages, so many bytes, */
    STORE_KEPT_MAX = 8,         /* but at most this part */
};

/* Places are 32 bits wide, so a larger arena has a larger unit. No more than this is used. */
static const uint64_t STORE_ARENA_MAX = (uint64_t)STORE_UNIT_MAX << 32;

struct store_place {
    uint32_t at; /* in steps of the arena's unit; or the reference to a struct store_extents */
    bool is_scattered;
};

/* Where a value lies that has found no run (STORE-35). An extent is its first page times
 * STORE_EXTENT_PAGES, plus its pages, less one. */
struct store_extents {
    uint32_t next, prev; /* references, among all of an arena */
    uint16_t n, n_max;
    uint32_t extents[] __attribute__((counted_by(n_max)));
};

static inline uint32_t store_extent_page(uint32_t extent)
{
    return extent / STORE_EXTENT_PAGES;
}

static inline uint32_t store_extent_len(uint32_t extent)
{
    return extent % STORE_EXTENT_PAGES + 1;
}

struct store_arena {
    struct heap *heap;
    uint8_t *base;        /* host memory */
    uint64_t unit;        /* STORE-39 */
    uint16_t *slot_bytes; /* of each span, or 0 if it has runs; NULL with the least unit */
    uint32_t spans_n;     /* the last one may be partial */
    uint32_t cursor;      /* word in which the next search for a run begins */
    uint32_t hopeless;    /* no run of this many pages exists since the last give; 0: unknown */
    uint64_t pages_n;     /* usable */
    uint64_t pages_share; /* of them, the shard's share of the node's limit */
    uint64_t pages_limit; /* the same with what other shards leave of theirs */
    uint64_t pages_kept;  /* of the limit, those that clients do not fill */
    uint64_t pages_spare; /* beyond the greatest limit */
    uint32_t spans_soft;  /* From so many on, holes are filled and values moved together. */
    uint32_t scattered;   /* the first struct store_extents */
    uint64_t pages_taken; /* by spans of slots and by runs */
    uint64_t *free_pages; /* per span: bit i says that page i is free */
    uint64_t *free_spans; /* bit i says that free_pages[i] is all ones */
    uint64_t *touched;  /* bit i says that the host has memory there: written and not given back */
    uint32_t *span_at;  /* per span: reference to struct span, 0 when it holds no slots */
    uint32_t touched_n; /* spans */
    uint32_t idle_n;    /* of them, all free */
    uint32_t idle_min;  /* of those, how many are never given back */
    uint64_t *draining; /* bit i says that span i is to become empty, and gives nothing out */
    uint32_t draining_n;
    uint64_t draining_free; /* their free pages */
    uint64_t drained;       /* spans that have become empty so far */
    unsigned plants;
    bool may_grow;                        /* spans that the host has no memory for may be used */
    uint64_t slots_bytes;                 /* of all spans of slots, */
    uint64_t slots_free;                  /* and of free slots in them */
    uint64_t returned;                    /* bytes that were offered to the host so far */
    uint32_t partial[STORE_SLOT_CLASSES]; /* spans of the class that have a free slot */
    bool (*reserve)(void *host, uint64_t off, uint64_t len); /* store_reserve_with; NULL: no need */
    void *host;
};

/* The length that a value of n bytes is padded to before it is sealed; 0 for 0. STORE-7. */
static inline uint32_t store_padded(uint32_t n)
{
    uint32_t step = n <= 256 ? 16 : UINT32_C(1) << (31 - __builtin_clz(n - 1) - 3);

    return (n + step - 1) & ~(step - 1);
}

/* ENCLAVE_MEMORY when the heap cannot hold the tables. */
enum err store_arena_init(struct store_arena *a, struct heap *heap, uint8_t *base, uint64_t bytes);
/* Gives everything back to the heap, spans still in use included. */
void store_arena_fini(struct store_arena *a);

/* A place of `block` bytes (a multiple of STORE_UNIT) for a value padded to `padded`; only one
 * above STORE_PADDED_SLOT_MAX can be scattered. HOST_MEMORY when the arena, ENCLAVE_MEMORY when the
 * heap has no room. */
enum err store_arena_take(struct store_arena *a, uint32_t padded, uint32_t block,
                          struct store_place *ret);
void store_arena_give(struct store_arena *a, struct store_place place, uint32_t block);
/* Makes a place of `was` bytes hold one block of `block` bytes instead, if that fits; needs no
 * memory. False, and nothing changed, if not. */
bool store_arena_reuse(struct store_arena *a, struct store_place place, uint32_t was,
                       uint32_t block);
/* The free pages that store_arena_take would use. */
uint32_t store_arena_fresh_pages(const struct store_arena *a, uint32_t padded, uint32_t block);

/* The free pages that can be had now. */
uint64_t store_arena_left(const struct store_arena *a);
void store_arena_limit(struct store_arena *a, uint64_t pages);

/* Bytes that values and pages of the index take, however they lie. */
static inline uint64_t store_arena_live(const struct store_arena *a)
{
    return a->pages_taken * STORE_PAGE - a->slots_free;
}

/* Spans that hold anything. */
static inline uint32_t store_arena_used(const struct store_arena *a)
{
    return a->touched_n - a->idle_n;
}

static inline bool store_arena_is_over(const struct store_arena *a)
{
    return store_arena_used(a) > a->spans_soft;
}

/*
 * Compaction (STORE-27). When the arena is sparse, drain_begin marks the emptiest spans of each
 * class, and near the limit those of runs, as many as the others have room for. Nothing in a marked
 * span is given out. drain_end takes back the marks of those that did not become empty; so does an
 * arena that has no other room.
 */
uint64_t store_arena_waste(const struct store_arena *a); /* bytes that it may gain, at most */
bool store_arena_is_sparse(const struct store_arena *a);
void store_arena_drain_begin(struct store_arena *a);
void store_arena_drain_end(struct store_arena *a);
bool store_arena_is_draining(const struct store_arena *a, struct store_place place, uint32_t block);
/* As store_arena_take, for a value that moves: HOST_MEMORY rather than one more span. */
enum err store_arena_take_tight(struct store_arena *a, uint32_t padded, uint32_t block,
                                struct store_place *ret);

/* Whether the host has memory for spans that it never had to back so far, or took back. While it
 * has not, only the others are used. */
void store_arena_may_grow(struct store_arena *a, bool may);
static inline bool store_arena_has_memory(const struct store_arena *a, uint32_t span)
{
    return (a->touched[span / 64] >> (span % 64) & 1) != 0;
}

/* Has the host allocate spans [from, to), and a margin above or below. False: not even those.
 * After either failure the arena may not grow. */
bool store_arena_reserve(struct store_arena *a, uint32_t from, uint32_t to, bool upwards);
/* Whether the arena may grow, or a block leaves the margin free in the memory that it has. */
bool store_arena_has_margin(const struct store_arena *a, uint32_t block);
/* Whether the host has memory for store_arena_take, and the margin. Reserves it if need be. */
bool store_arena_is_backed(struct store_arena *a, uint32_t padded, uint32_t block);
/* Finds host memory that is worth giving back: spans that were used and are free now, beyond a
 * cushion. The host may take it away at once: what is written there later makes it come back.
 * False: there is none. STORE-24. */
bool store_arena_trim(struct store_arena *a, uint64_t *ret_off, uint64_t *ret_len);
static inline bool store_arena_has_idle(const struct store_arena *a)
{
    uint32_t used = store_arena_used(a);
    uint32_t cushion = a->touched_n > a->spans_soft ? 0 : used / STORE_IDLE_SHARE;

    return a->idle_n > (cushion > a->idle_min ? cushion : a->idle_min);
}

/* STORE-39: in a large arena, a place names the slot that begins within its unit. */
static inline uint64_t store_arena_offset(const struct store_arena *a, uint32_t place)
{
    if (__builtin_expect(a->slot_bytes == NULL, 1)) {
        return (uint64_t)place * STORE_UNIT;
    }
    const uint64_t offset = place * a->unit;
    const uint32_t slot_bytes = a->slot_bytes[offset / STORE_SPAN];
    const uint32_t past = slot_bytes == 0 ? 0 : (uint32_t)(offset % STORE_SPAN) % slot_bytes;

    return past == 0 ? offset : offset + slot_bytes - past;
}

static inline uint8_t *store_arena_at(const struct store_arena *a, uint32_t place)
{
    return a->base + store_arena_offset(a, place);
}

/* For prefetching: the address of a place, or one that is less than a unit before it. */
static inline const uint8_t *store_arena_near(const struct store_arena *a, uint32_t place)
{
    return a->base + place * a->unit;
}

/* Goes through the bytes of a place, which may be scattered. */
struct store_cursor {
    uint8_t *at;
    size_t left; /* of this extent */
    const uint32_t *next;
    uint8_t *base;
};

/* `extents` is NULL if the place is one piece that begins at `at`; otherwise `at` is the arena. */
static inline struct store_cursor store_cursor_at(uint8_t *at, const uint32_t *extents)
{
    return (struct store_cursor){at, extents == NULL ? SIZE_MAX : 0, extents, at};
}

/* The next piece of up to *n bytes; *n becomes its length. */
static inline uint8_t *store_cursor_next(struct store_cursor *c, size_t *n)
{
    if (c->left == 0) {
        /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): one piece has SIZE_MAX left. */
        c->at = c->base + (uint64_t)store_extent_page(*c->next) * STORE_PAGE;
        c->left = (size_t)store_extent_len(*c->next++) * STORE_PAGE;
    }
    *n = *n < c->left ? *n : c->left;
    c->left -= *n;
    c->at += *n;
    return c->at - *n;
}

/* The two arguments of store_cursor_at. */
static inline uint8_t *store_arena_locate(const struct store_arena *a, struct store_place place,
                                          const uint32_t **ret_extents)
{
    if (__builtin_expect(place.is_scattered, 0)) {
        *ret_extents = ((const struct store_extents *)store_deref(a->heap, place.at))->extents;
        return a->base;
    }
    *ret_extents = NULL;
    return store_arena_at(a, place.at);
}

#endif
