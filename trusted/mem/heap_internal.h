// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_MEM_HEAP_INTERNAL_H
#define TRUSTED_MEM_HEAP_INTERNAL_H

/*
 * Inside of the heap; for this folder and its tests.
 *
 *   region
 *   | struct heap | maps | struct heap_page x pages_n | page 0 | page 1 | ... | unused tail |
 *                                                     ^ base, 64-byte aligned
 *
 *   pages   | blocks that stay | free | slabs of movable blocks |
 *                                     ^ border
 *
 * A run is a row of neighbouring pages: a slab (cut into blocks of one class) or one large block.
 * Free pages are bits in the maps. What a page is stands in its heap_page, outside of the
 * memory that is handed out: an overrun of a block cannot redirect the allocator's bookkeeping
 * beyond the links inside free blocks, and those are checked before use.
 *
 *   kind        entry of the first page      entries inside     entry of the last page
 *   SLAB        class, counts, slab list     TAIL: distance to the first, in each
 *   LARGE       length                       INNER              INNER
 */

#include "trusted/mem/heap.h"

/* Under AddressSanitizer everything that is not handed out is poisoned, to the byte that was asked
 * for. Only the functions that touch the links inside free blocks are exempt. */
#if __has_feature(address_sanitizer)
#define HEAP_RAW __attribute__((no_sanitize("address"), noinline))
#else
#define HEAP_RAW
#endif

enum {
    HEAP_PAGE_BITS = 12,
    HEAP_PAGE = 1 << HEAP_PAGE_BITS,
    HEAP_SMALL_MAX = 32 << 10, /* larger blocks are runs of their own */
    HEAP_SLAB_PAGES_MAX = 16,
    HEAP_CLASSES = 72,   /* 16-byte steps to 128, then eight per power of two */
    HEAP_FLOOR = 4,      /* free pages that others leave to the owner, which needs some to evict */
    HEAP_SHORT = 1 << 7, /* in heap_page.aux: a short slab */
};

static const uint32_t HEAP_NONE = UINT32_MAX;

_Static_assert((int)HEAP_CLASSES <= (int)HEAP_SHORT, "class and flag share a byte");
_Static_assert(HEAP_SLAB_PAGES_MAX *HEAP_PAGE / 16 < UINT16_MAX, "places of blocks are u16");

enum heap_kind {
    HEAP_INNER, /* zero: the region comes zero-filled */
    HEAP_SLAB,
    HEAP_MOVABLE, /* a slab of movable blocks */
    HEAP_TAIL,
    HEAP_LARGE,
};

struct heap_page {
    uint32_t next, prev; /* SLAB: among slabs of its class with room */
    union {
        uint32_t len; /* LARGE: pages of the run */
        struct {
            uint16_t free;  /* SLAB: place of the first free block; 0: none */
            uint16_t fresh; /* SLAB: blocks below were handed out at least once */
        };
    };
    uint16_t used; /* SLAB: blocks in use */
    uint8_t kind;
    uint8_t aux; /* SLAB: class, and HEAP_SHORT. TAIL: pages back to the first. LARGE: brief */
};
_Static_assert(sizeof(struct heap_page) == 16, "0.4 % of the region");

/* Slabs are long: little is lost at their end, and they are opened seldom. When the free pages lie
 * too scattered for that, a slab is as short as one block allows. */
struct heap_shape {
    uint16_t pages;
    uint16_t blocks;
};

struct heap_class {
    uint32_t bytes; /* of one block */
    uint32_t recip; /* 2^32 / bytes, rounded up: divides offsets inside a slab exactly */
    struct heap_shape shape[2]; /* long, short */
    uint32_t partial;           /* slabs with free and used blocks; page number or HEAP_NONE */
    uint32_t empty; /* at most one long slab without used blocks is kept from thrashing */
};

/* A bit for each of 64 pages. */
struct heap_map {
    uint64_t free, movable;
};

struct heap {
    struct heap_gauge gauge;
    uint8_t *base;
    struct heap *aside; /* in a run of pages of ours; NULL: none */
    size_t aside_off, aside_n;
    uint32_t pages_n;
    struct heap_page *pages __attribute__((counted_by(pages_n)));
    size_t used, peak, held_movable, held_brief;
    uint64_t failures;
    size_t overhead; /* of them: our own tables */
    bool is_aside;
    struct heap_map *maps;
    uint32_t low, high; /* No page outside [low, high) is free. */
    uint32_t border;    /* the first page of movable blocks, or pages_n */
    uint32_t free_low;  /* free pages below it */
    bool (*evict)(void *owner, void *block, size_t n); /* may be NULL */
    void *owner;
    struct heap_overflow *overflow; /* may be NULL */
    struct heap_class classes[HEAP_CLASSES];
    struct heap_class movable[HEAP_CLASSES];
};

static inline uint8_t *heap_page_at(const struct heap *h, uint32_t page)
{
    return h->base + ((size_t)page << HEAP_PAGE_BITS);
}

/* What a free block holds. The mark makes a double free likely to be looked at; the walk that
 * follows makes it certain, so bytes of a user that look like a mark do no harm. */
struct heap_free_block {
    uint64_t next; /* place of the next free block; 0: the last */
    uint64_t mark;
};

static inline uint64_t heap_mark_of(const void *block)
{
    return UINT64_C(0x9f6e2d51c3b80a47) ^ (uint64_t)(uintptr_t)block;
}

/* A block's place is its offset in the slab in units of 16 bytes, plus one: found without a
 * division in both directions. */
static inline uint8_t *heap_block_at(uint8_t *slab, uint32_t place)
{
    return slab + (size_t)(place - 1) * 16;
}

static inline const struct heap_shape *heap_slab_shape(const struct heap_class *k,
                                                       const struct heap_page *s)
{
    return &k->shape[s->aux / HEAP_SHORT];
}

void heap_classes_init(struct heap *h);
/* All pages become free. */
void heap_runs_init(struct heap *h);
/* The first page of the lowest free run of `len` pages, len >= 1, its entries all INNER; HEAP_NONE
 * if there is no such run. The search takes a step for 64 pages, and one for each shorter run. */
uint32_t heap_runs_take(struct heap *h, uint32_t len);
/* The same for the highest run, which must leave `spare` free pages below the border. */
uint32_t heap_runs_take_movable(struct heap *h, uint32_t len, uint32_t spare);
/* Gives a run back. Its inner entries must be INNER or TAIL. */
void heap_runs_give(struct heap *h, uint32_t page, uint32_t len);
/* The first page of movable blocks at or after `from`, or pages_n. */
uint32_t heap_runs_next_movable(const struct heap *h, uint32_t from);
/* The lowest `len` pages at or after `from` that are all free or movable, or HEAP_NONE. */
uint32_t heap_runs_window(const struct heap *h, uint32_t from, uint32_t len);

/* Evicts movable blocks until `len` neighbouring pages are free, if that is possible. */
void heap_make_room(struct heap *h, uint32_t len);

#endif
