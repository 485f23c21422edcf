// SPDX-License-Identifier: Apache-2.0
#include "trusted/mem/heap.h"

#include "common/check.h"
#include "trusted/mem/heap_internal.h"
#include "trusted/mem/heap_overflow.h"

#include <string.h>

#if __has_feature(address_sanitizer)
#include <sanitizer/asan_interface.h>
#else
#define ASAN_POISON_MEMORY_REGION(p, n) ((void)sizeof(p), (void)sizeof(n))
#define ASAN_UNPOISON_MEMORY_REGION(p, n) ((void)sizeof(p), (void)sizeof(n))
#endif

enum { REGION_MIN = 1 << 20, REGION_ALIGN = 64 };

_Static_assert(HEAP_SLAB_PAGES_MAX *HEAP_PAGE / HEAP_MOVABLE_MIN <= HEAP_MOVABLE_SLAB,
               "all blocks of a slab fit the caller's array");

/* What an allocation may do when it needs new pages. */
enum mode {
    MODE_OWNER, /* It takes any that are free. */
    MODE_EVICT, /* Movable blocks make room. */
    MODE_BRIEF, /* It takes free ones but HEAP_FLOOR, for a block that goes soon. */
    MODE_BRIEF_EVICT,
};

/* Without a branch: sizes come in no order that a processor could learn. Below 128 the shift is 4
 * and the class m / 16; above, m >> shift is 8..15, eight classes to each power of two. */
static uint32_t class_of(size_t n)
{
    uint32_t m = (uint32_t)n - 1;
    uint32_t shift = (31 ^ (uint32_t)__builtin_clz(m | 128)) - 3;

    return (shift - 4) * 8 + (m >> shift);
}

static uint32_t class_bytes(uint32_t c)
{
    return c < 8 ? (c + 1) * 16 : ((c & 7) + 9) << (c / 8 + 3);
}

static struct heap_shape shape_of(uint32_t pages, uint32_t bytes)
{
    return (struct heap_shape){.pages = (uint16_t)pages,
                               .blocks = (uint16_t)(pages * HEAP_PAGE / bytes)};
}

/* A long slab wastes at most 1/32 of its pages at the end and holds eight blocks, or comes as near
 * to that as HEAP_SLAB_PAGES_MAX allows. */
static void class_init(struct heap_class *k, uint32_t bytes)
{
    uint32_t best = 0, best_waste = UINT32_MAX;

    for (uint32_t pages = 1; pages <= HEAP_SLAB_PAGES_MAX && best_waste > 1; pages++) {
        uint32_t room = pages * HEAP_PAGE;
        uint32_t waste_32nds = bytes > room ? 33 : (room % bytes * 32 + room - 1) / room;
        bool many = room / bytes >= 8 || bytes > HEAP_PAGE;

        if (many && waste_32nds < best_waste) {
            best = pages;
            best_waste = waste_32nds;
        }
    }
    CHECK(best != 0 && bytes <= best * HEAP_PAGE);
    *k = (struct heap_class){
        .bytes = bytes,
        .recip = (uint32_t)((UINT64_C(1) << 32) / bytes + 1),
        .shape = {shape_of(best, bytes), shape_of((bytes - 1) / HEAP_PAGE + 1, bytes)},
        .partial = HEAP_NONE,
        .empty = HEAP_NONE,
    };
}

void heap_classes_init(struct heap *h)
{
    for (uint32_t c = 0; c < HEAP_CLASSES; c++) {
        class_init(&h->classes[c], class_bytes(c));
        class_init(&h->movable[c], class_bytes(c));
    }
}

static struct heap *begin(void *region, size_t region_bytes)
{
    struct heap *h = region;
    size_t maps = (region_bytes / HEAP_PAGE / 64 + 1) * sizeof(struct heap_map);
    size_t head = (sizeof(*h) + maps + REGION_ALIGN - 1) & ~(size_t)(REGION_ALIGN - 1);
    size_t pages_n, table;

    CHECK((uintptr_t)region % REGION_ALIGN == 0);
    pages_n = (region_bytes - head - REGION_ALIGN) / (HEAP_PAGE + sizeof(struct heap_page));
    CHECK(pages_n < UINT32_MAX);
    table = (pages_n * sizeof(struct heap_page) + REGION_ALIGN - 1) & ~(size_t)(REGION_ALIGN - 1);
    ASAN_UNPOISON_MEMORY_REGION(region, region_bytes);
    memset(region, 0, head + table);
    h->maps = (void *)(h + 1);
    h->pages = (void *)((uint8_t *)region + head);
    h->base = (uint8_t *)region + head + table;
    h->pages_n = (uint32_t)pages_n;
    h->used = h->peak = h->gauge.held = h->overhead = head + table;
    h->gauge.limit = h->used + pages_n * HEAP_PAGE;
    heap_classes_init(h);
    heap_runs_init(h);
    ASAN_POISON_MEMORY_REGION(h->base, pages_n * HEAP_PAGE);
    return h;
}

enum err heap_init(void *region, size_t region_bytes, struct heap **ret)
{
    if (region_bytes < REGION_MIN) {
        return ERR_ENCLAVE_MEMORY;
    }
    *ret = begin(region, region_bytes);
    return OK;
}

struct heap *heap_init_with_overflow(void *region, size_t region_bytes, struct heap_overflow *o)
{
    struct heap *h = begin(region, region_bytes);

    h->overflow = o;
    h->gauge.limit += o->limit;
    return h;
}

void heap_fini(struct heap *h)
{
    if (h != NULL) {
        ASAN_UNPOISON_MEMORY_REGION(h->base, (size_t)h->pages_n * HEAP_PAGE);
    }
}

/* Slabs with room: doubly linked, the one that changed last in front. */
static void slab_list(struct heap *h, struct heap_class *k, uint32_t slab)
{
    h->pages[slab].prev = HEAP_NONE;
    h->pages[slab].next = k->partial;
    if (k->partial != HEAP_NONE) {
        h->pages[k->partial].prev = slab;
    }
    k->partial = slab;
}

static void slab_unlist(struct heap *h, struct heap_class *k, uint32_t slab)
{
    const struct heap_page *s = &h->pages[slab];

    if (s->next != HEAP_NONE) {
        h->pages[s->next].prev = s->prev;
    }
    if (s->prev != HEAP_NONE) {
        h->pages[s->prev].next = s->next;
    } else {
        k->partial = s->next;
    }
}

/* Gives the kept empty slabs back to the pages: true if there was any. */
static bool reclaim(struct heap *h)
{
    bool any = false;

    for (uint32_t c = 0; c < HEAP_CLASSES; c++) {
        struct heap_class *k = &h->classes[c];

        if (k->empty != HEAP_NONE) {
            heap_runs_give(h, k->empty, k->shape[0].pages);
            k->empty = HEAP_NONE;
            any = true;
        }
    }
    return any;
}

static size_t free_pages(const struct heap *h)
{
    return (h->gauge.limit - h->gauge.held) / HEAP_PAGE;
}

static uint32_t take_run(struct heap *h, uint32_t pages, enum mode mode)
{
    const bool has_owner = h->evict != NULL && mode != MODE_OWNER;
    const bool is_low = has_owner && free_pages(h) < (size_t)pages + HEAP_FLOOR;
    uint32_t page = is_low ? HEAP_NONE : heap_runs_take(h, pages);

    if (page != HEAP_NONE || (is_low && mode == MODE_BRIEF) || h->overflow != NULL) {
        return page;
    }
    if (reclaim(h) && !is_low) {
        page = heap_runs_take(h, pages);
    }
    if (page == HEAP_NONE && has_owner && mode != MODE_BRIEF) {
        heap_make_room(h, pages + HEAP_FLOOR);
        page = heap_runs_take(h, pages);
    }
    return page;
}

static bool is_movable(const struct heap *h, const struct heap_class *k)
{
    return k >= h->movable;
}

static void hold(struct heap *h, const struct heap_class *k, size_t more)
{
    h->gauge.held += more;
    h->held_movable += is_movable(h, k) ? more : 0;
}

/* The pages from `slab` on become a listed slab without used blocks. */
static void slab_open(struct heap *h, struct heap_class *k, uint32_t slab, bool is_short)
{
    const bool movable = is_movable(h, k);
    const uint32_t pages = k->shape[is_short].pages;

    h->pages[slab] = (struct heap_page){
        .kind = movable ? HEAP_MOVABLE : HEAP_SLAB,
        .aux = (uint8_t)((k - (movable ? h->movable : h->classes)) | (is_short ? HEAP_SHORT : 0))};
    for (uint32_t i = 1; i < pages; i++) {
        h->pages[slab + i] = (struct heap_page){.kind = HEAP_TAIL, .aux = (uint8_t)i};
    }
    hold(h, k, (size_t)pages * HEAP_PAGE);
    slab_list(h, k, slab);
}

static NOINLINE void slab_close(struct heap *h, struct heap_class *k, uint32_t slab)
{
    const struct heap_shape *shape = heap_slab_shape(k, &h->pages[slab]);

    slab_unlist(h, k, slab);
    hold(h, k, (size_t)0 - (size_t)shape->pages * HEAP_PAGE);
    if (k->empty == HEAP_NONE && shape == &k->shape[0] && !is_movable(h, k)) {
        k->empty = slab;
    } else {
        heap_runs_give(h, slab, shape->pages);
    }
}

HEAP_RAW static void pop_free(struct heap_page *s, const struct heap_shape *shape, uint8_t *block)
{
    struct heap_free_block *b = (void *)block;

    /* The link lies where a user may have written after a free: it must be one of our own. */
    CHECK(b->mark == heap_mark_of(b) && b->next <= (uint64_t)shape->pages * (HEAP_PAGE / 16));
    s->free = (uint16_t)b->next;
    b->mark = 0;
}

/* A block that was never in the list may lie where one was that was: its mark would have push_free
 * look for it. */
HEAP_RAW static void unmark(uint8_t *block)
{
    struct heap_free_block *b = (void *)block;

    b->mark = 0;
}

HEAP_RAW static void push_free(struct heap_page *s, uint8_t *slab, uint32_t place)
{
    struct heap_free_block *b = (void *)heap_block_at(slab, place);

    if (__builtin_expect(b->mark == heap_mark_of(b), 0)) {
        for (uint32_t f = s->free; f != 0;) {
            const struct heap_free_block *other = (void *)heap_block_at(slab, f);

            CHECK(f != place); /* freed twice */
            f = (uint32_t)other->next;
        }
    }
    b->next = s->free;
    b->mark = heap_mark_of(b);
    s->free = (uint16_t)place;
}

static void count_used(struct heap *h, size_t n)
{
    h->used += n;
    if (h->used > h->peak) {
        h->peak = h->used;
    }
}

/* The region has no room for n bytes. Only the last attempt counts as a failure. */
static void *fall_back(struct heap *h, size_t n, enum mode mode)
{
    if (h->overflow != NULL && n <= h->gauge.limit && h->used <= h->gauge.limit - n) {
        void *p = h->overflow->take(h->overflow, n);

        if (p != NULL) {
            count_used(h, heap_block_bytes(n));
            return p;
        }
    }
    h->failures += mode == MODE_EVICT || mode == MODE_BRIEF_EVICT;
    return NULL;
}

static NOINLINE void *alloc_large(struct heap *h, size_t n, enum mode mode)
{
    size_t pages = (n - 1) / HEAP_PAGE + 1;
    uint32_t page;

    page =
        pages > h->pages_n || h->overflow != NULL ? HEAP_NONE : take_run(h, (uint32_t)pages, mode);
    if (page == HEAP_NONE) {
        return fall_back(h, n, mode);
    }
    h->pages[page].kind = HEAP_LARGE;
    h->pages[page].len = (uint32_t)pages;
    h->pages[page].aux = mode >= MODE_BRIEF;
    h->held_brief += h->pages[page].aux * pages * HEAP_PAGE;
    h->gauge.held += pages * HEAP_PAGE;
    count_used(h, pages * HEAP_PAGE);
    return heap_page_at(h, page);
}

/* The class has a slab with room. */
static inline void *take_block(struct heap *h, struct heap_class *k)
{
    const uint32_t slab = k->partial;
    struct heap_page *s = &h->pages[slab];
    const struct heap_shape shape = *heap_slab_shape(k, s);
    uint8_t *block;

    if (s->free != 0) {
        block = heap_block_at(heap_page_at(h, slab), s->free);
        pop_free(s, &shape, block);
    } else {
        block = heap_page_at(h, slab) + (size_t)s->fresh * k->bytes;
        unmark(block);
        s->fresh++;
    }
    if (++s->used == shape.blocks) {
        slab_unlist(h, k, slab);
    }
    count_used(h, k->bytes);
    return block;
}

static NOINLINE void *take_from_new_slab(struct heap *h, struct heap_class *k, enum mode mode)
{
    uint32_t slab = k->empty;
    bool is_short;

    k->empty = HEAP_NONE;
    /* In the part that is set aside, room for others matters more than long slabs. */
    if (slab == HEAP_NONE && !h->is_aside) {
        slab = take_run(h, k->shape[0].pages, mode);
    }
    is_short = slab == HEAP_NONE;
    if (is_short && (slab = take_run(h, k->shape[1].pages, mode)) == HEAP_NONE) {
        return fall_back(h, k->bytes, mode);
    }
    slab_open(h, k, slab, is_short);
    return take_block(h, k);
}

static inline void *alloc(struct heap *h, size_t n, enum mode mode)
{
    void *p;

    CHECK(n != 0);
    if (n <= HEAP_SMALL_MAX) {
        struct heap_class *k = &h->classes[class_of(n)];

        p = k->partial != HEAP_NONE ? take_block(h, k) : take_from_new_slab(h, k, mode);
    } else {
        p = alloc_large(h, n, mode);
    }
    if (p != NULL) {
        ASAN_UNPOISON_MEMORY_REGION(p, n);
    }
    return p;
}

FLATTEN void *heap_alloc(struct heap *h, size_t n)
{
    return alloc(h, n, MODE_EVICT);
}

void *heap_alloc_lasting(struct heap *h, size_t n)
{
    return h->overflow != NULL ? fall_back(h, n, MODE_EVICT) : heap_alloc(h, n);
}

void *heap_alloc_own(struct heap *h, size_t n)
{
    return alloc(h, n, MODE_OWNER);
}

static bool open_movable(struct heap *h, struct heap_class *k, bool is_short, size_t spare)
{
    const uint32_t keep = (uint32_t)((spare + HEAP_PAGE - 1) / HEAP_PAGE);
    const uint32_t pages = k->shape[is_short].pages;
    uint32_t slab;

    if (free_pages(h) < (size_t)keep + pages) {
        return false;
    }
    slab = heap_runs_take_movable(h, pages, keep);
    if (slab == HEAP_NONE && reclaim(h)) {
        slab = heap_runs_take_movable(h, pages, keep);
    }
    if (slab != HEAP_NONE) {
        slab_open(h, k, slab, is_short);
    }
    return slab != HEAP_NONE;
}

void *heap_alloc_movable(struct heap *h, size_t n, size_t spare)
{
    CHECK(n >= HEAP_MOVABLE_MIN && n <= HEAP_MOVABLE_MAX);
    struct heap_class *k = &h->movable[class_of(n)];
    void *p;

    if (k->partial == HEAP_NONE && !open_movable(h, k, false, spare) &&
        !open_movable(h, k, true, spare)) {
        return NULL;
    }
    p = take_block(h, k);
    ASAN_UNPOISON_MEMORY_REGION(p, n);
    return p;
}

void *heap_zalloc(struct heap *h, size_t n)
{
    void *p = heap_alloc(h, n);

    if (p != NULL) {
        memset(p, 0, n);
    }
    return p;
}

static NOINLINE void free_large(struct heap *h, uint32_t page, size_t off, size_t n)
{
    size_t pages = (n - 1) / HEAP_PAGE + 1;
    const struct heap_page *e = &h->pages[page];

    CHECK(e->kind == HEAP_LARGE && e->len == pages && off % HEAP_PAGE == 0);
    h->used -= pages * HEAP_PAGE;
    h->held_brief -= e->aux * pages * HEAP_PAGE;
    h->gauge.held -= pages * HEAP_PAGE;
    heap_runs_give(h, page, (uint32_t)pages);
}

static void free_small(struct heap *h, uint32_t page, size_t off, size_t n)
{
    uint32_t c = class_of(n);
    uint32_t slab = h->pages[page].kind == HEAP_TAIL ? page - h->pages[page].aux : page;
    struct heap_page *s = &h->pages[slab];
    struct heap_class *k = &(s->kind == HEAP_MOVABLE ? h->movable : h->classes)[c];
    uint32_t inside, i;

    CHECK((s->kind == HEAP_SLAB || s->kind == HEAP_MOVABLE) && s->aux % HEAP_SHORT == c);
    inside = (uint32_t)(off - ((size_t)slab << HEAP_PAGE_BITS));
    i = (uint32_t)((uint64_t)inside * k->recip >> 32);
    CHECK(i * k->bytes == inside && i < s->fresh && s->used != 0);
    push_free(s, heap_page_at(h, slab), inside / 16 + 1);
    if (s->used == heap_slab_shape(k, s)->blocks) {
        slab_list(h, k, slab);
    }
    s->used--;
    h->used -= k->bytes;
    if (s->used == 0) {
        slab_close(h, k, slab);
    }
}

static NOINLINE void free_aside(const struct heap *h, void *p, size_t n)
{
    heap_free(h->aside, p, n);
}

static NOINLINE void free_overflow(struct heap *h, void *p, size_t n)
{
    CHECK(h->overflow != NULL);
    h->used -= heap_block_bytes(n);
    h->overflow->give(h->overflow, p);
}

void heap_free(struct heap *h, void *p, size_t n)
{
    size_t off;

    if (p == NULL) {
        return;
    }
    off = (size_t)((uintptr_t)p - (uintptr_t)h->base);
    if (n == 0 || off >= (size_t)h->pages_n * HEAP_PAGE) {
        free_overflow(h, p, n);
        return;
    }
    if (off - h->aside_off < h->aside_n) {
        free_aside(h, p, n);
        return;
    }
    if (n <= HEAP_SMALL_MAX) {
        free_small(h, (uint32_t)(off >> HEAP_PAGE_BITS), off, n);
    } else {
        free_large(h, (uint32_t)(off >> HEAP_PAGE_BITS), off, n);
    }
    ASAN_POISON_MEMORY_REGION(p, heap_block_bytes(n));
}

/* ---- the part that is set aside ---- */

enum err heap_set_aside(struct heap *h, size_t n)
{
    struct heap *had = h->aside;
    size_t had_n = h->aside_n;
    void *region;

    CHECK((n == 0) == (had != NULL));
    if (had != NULL) {
        CHECK(had->used == had->overhead);
        heap_fini(had);
        h->aside = NULL;
        h->aside_n = 0;
        heap_free(h, had, had_n);
        return OK;
    }
    n -= n % HEAP_PAGE;
    CHECK(n > HEAP_SMALL_MAX);
    region = heap_alloc(h, n);
    if (region == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    h->aside = begin(region, n);
    h->aside->is_aside = true;
    h->aside_off = (size_t)((uint8_t *)region - h->base);
    h->aside_n = n;
    return OK;
}

size_t heap_aside(const struct heap *h)
{
    return h->aside_n;
}

static NOINLINE void *alloc_brief_slowly(struct heap *h, size_t n)
{
    void *p = h->aside == NULL ? NULL : heap_alloc(h->aside, n);

    return p != NULL ? p : alloc(h, n, MODE_BRIEF_EVICT);
}

FLATTEN void *heap_alloc_brief(struct heap *h, size_t n)
{
    void *p = alloc(h, n, MODE_BRIEF);

    return p != NULL ? p : alloc_brief_slowly(h, n);
}

enum err heap_shortage(const struct heap *h)
{
    return h->aside != NULL && h->aside->used > h->aside->overhead ? ERR_BUSY : ERR_ENCLAVE_MEMORY;
}

/* ---- figures ---- */

size_t heap_used(const struct heap *h)
{
    return h->aside == NULL ? h->used : h->used - h->aside_n + h->aside->used;
}

size_t heap_peak(const struct heap *h)
{
    return h->aside == NULL ? h->peak : h->peak - h->aside_n + h->aside->peak;
}

uint64_t heap_failures(const struct heap *h)
{
    return h->failures;
}

size_t heap_block_bytes(size_t n)
{
    CHECK(n != 0);
    if (n <= HEAP_SMALL_MAX) {
        return class_bytes(class_of(n));
    }
    return ((n - 1) / HEAP_PAGE + 1) * HEAP_PAGE;
}
