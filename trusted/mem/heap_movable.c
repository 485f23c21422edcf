// SPDX-License-Identifier: Apache-2.0
/* Finds movable blocks, and has their owner evict them (STORE-34). */
#include "common/check.h"
#include "trusted/mem/heap_internal.h"

static uint32_t slab_at(const struct heap *h, uint32_t page)
{
    return h->pages[page].kind == HEAP_TAIL ? page - h->pages[page].aux : page;
}

static const struct heap_class *class_at(const struct heap *h, uint32_t slab)
{
    return &h->movable[h->pages[slab].aux % HEAP_SHORT];
}

static uint32_t slab_end(const struct heap *h, uint32_t slab)
{
    return slab + heap_slab_shape(class_at(h, slab), &h->pages[slab])->pages;
}

HEAP_RAW static uint32_t list_blocks(const struct heap *h, uint32_t slab,
                                     void *ret[static HEAP_MOVABLE_SLAB])
{
    const struct heap_class *k = class_at(h, slab);
    const struct heap_page *s = &h->pages[slab];
    uint64_t free[HEAP_MOVABLE_SLAB / 64] = {0};
    uint32_t found = 0;

    for (uint32_t f = s->free; f != 0;) {
        const struct heap_free_block *b = (void *)heap_block_at(heap_page_at(h, slab), f);
        uint32_t i = (uint32_t)((uint64_t)(f - 1) * 16 * k->recip >> 32);

        CHECK(i < s->fresh && b->mark == heap_mark_of(b));
        free[i / 64] |= UINT64_C(1) << (i % 64);
        f = (uint32_t)b->next;
    }
    for (uint32_t i = 0; i < s->fresh; i++) {
        if ((free[i / 64] >> (i % 64) & 1) == 0) {
            ret[found++] = heap_page_at(h, slab) + (size_t)i * k->bytes;
        }
    }
    return found;
}

uint32_t heap_movable(const struct heap *h, size_t n, uint32_t *page,
                      void *ret[static HEAP_MOVABLE_SLAB])
{
    const size_t bytes = n == 0 ? 0 : heap_block_bytes(n);

    for (uint32_t at = *page; (at = heap_runs_next_movable(h, at)) < h->pages_n;) {
        const uint32_t slab = slab_at(h, at);
        const uint32_t has = class_at(h, slab)->bytes;
        const bool is_begun = slab != at;

        at = slab_end(h, slab);
        if (!is_begun && (n == 0 ? has < HEAP_MOVABLE_MAX : has == bytes)) {
            *page = at;
            return list_blocks(h, slab, ret);
        }
    }
    *page = 0;
    return 0;
}

void heap_set_owner(struct heap *h, bool (*evict)(void *owner, void *block, size_t n), void *owner)
{
    h->evict = evict;
    h->owner = owner;
}

/* False: the owner cannot evict anything at present. */
static bool evict_slab(struct heap *h, uint32_t slab)
{
    void *blocks[HEAP_MOVABLE_SLAB];
    const uint32_t bytes = class_at(h, slab)->bytes;
    const uint32_t n = list_blocks(h, slab, blocks);

    for (uint32_t i = 0; i < n; i++) {
        if (!h->evict(h->owner, blocks[i], bytes)) {
            return false;
        }
    }
    return true;
}

bool heap_evict_lowest(struct heap *h)
{
    const uint32_t border = h->border;

    return border < h->pages_n && evict_slab(h, border) && h->border != border;
}

void heap_make_room(struct heap *h, uint32_t len)
{
    /* A window is spoilt by a block that stays, or by what the owner allocates while it evicts. */
    for (uint32_t from = 0; (from = heap_runs_window(h, from, len)) != HEAP_NONE;) {
        const uint32_t page = heap_runs_next_movable(h, from);

        if (page >= from + len) {
            return;
        }
        const uint32_t slab = slab_at(h, page), end = slab_end(h, slab);

        if (!evict_slab(h, slab)) {
            return;
        }
        from = heap_runs_next_movable(h, page) == page ? end : from;
    }
}

size_t heap_free_low(const struct heap *h)
{
    return (size_t)h->free_low * HEAP_PAGE;
}

/* Blocks that go seldom free whole pages, and yet others of their size can come. So a quarter of
 * the free blocks between used ones does not count, up to a sixteenth of the heap. */
size_t heap_held_lasting(const struct heap *h)
{
    const size_t held = h->gauge.held - h->held_movable - h->held_brief - h->aside_n;
    const size_t most = held < h->gauge.limit / 16 ? held : h->gauge.limit / 16;
    const size_t reusable = (h->gauge.held - h->used) / 4;

    return held - (reusable < most ? reusable : most);
}

size_t heap_held_movable(const struct heap *h)
{
    return h->held_movable;
}
