// SPDX-License-Identifier: Apache-2.0
#include "trusted/mem/heap_pieces.h"

#include "common/check.h"
#include "trusted/mem/heap_internal.h"

#include <string.h>

_Static_assert(sizeof(struct heap) <= HEAP_PAGE, "the heap takes one page");

static size_t pages_spanned(const struct mbytes *pieces, size_t n)
{
    return ((uintptr_t)pieces[n - 1].p + pieces[n - 1].n - (uintptr_t)pieces[0].p) / HEAP_PAGE;
}

size_t heap_table_bytes(const struct mbytes *pieces, size_t n)
{
    const size_t pages_n = pages_spanned(pieces, n);

    return (pages_n / 64 + 1) * sizeof(struct heap_map) + pages_n * sizeof(struct heap_page);
}

struct heap *heap_init_in_pieces(void *tables, const struct mbytes *pieces, size_t n)
{
    const size_t pages_n = pages_spanned(pieces, n);
    struct heap *h = (void *)pieces[0].p;
    uint32_t own_page;

    CHECK(pages_n < UINT32_MAX);
    memset(tables, 0, heap_table_bytes(pieces, n));
    memset(h, 0, sizeof(*h));
    h->maps = tables;
    h->pages = (void *)(h->maps + pages_n / 64 + 1);
    h->base = pieces[0].p;
    h->border = h->pages_n = (uint32_t)pages_n;
    heap_classes_init(h);
    for (const struct mbytes *piece = pieces; piece < pieces + n; piece++) {
        const size_t offset = (uintptr_t)piece->p - (uintptr_t)h->base;

        CHECK((uintptr_t)piece->p % HEAP_PAGE == 0 && piece->n % HEAP_PAGE == 0);
        heap_runs_give(h, (uint32_t)(offset / HEAP_PAGE), (uint32_t)(piece->n / HEAP_PAGE));
        h->gauge.limit += piece->n;
    }
    own_page = heap_runs_take(h, 1);
    CHECK(own_page == 0);
    h->used = h->peak = h->gauge.held = h->overhead = HEAP_PAGE;
    return h;
}
