// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_MEM_HEAP_PIECES_H
#define TRUSTED_MEM_HEAP_PIECES_H

/*
 * A heap whose memory is not contiguous. It numbers all pages from the first piece to the last, and
 * those between the pieces are never free, so allocations cost the same as in any other heap.
 * Pieces consist of whole pages, and are sorted by their addresses.
 */

#include "common/bytes.h"
#include "trusted/mem/heap.h"

/* The tables of pages are kept apart. They take about 0.4 % of the range that the pieces span. */
size_t heap_table_bytes(const struct mbytes *pieces, size_t n);
/* As heap_init. `tables` has that many bytes, and is 64-byte aligned. The heap itself takes the
 * first page, because the store refers to blocks by their distance from it. */
struct heap *heap_init_in_pieces(void *tables, const struct mbytes *pieces, size_t n);

#endif
