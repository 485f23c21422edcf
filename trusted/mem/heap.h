// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_MEM_HEAP_H
#define TRUSTED_MEM_HEAP_H

/*
 * The enclave memory of one shard: everything that the data path allocates (index, sessions,
 * reassembly, operations in flight) comes from here, so that the budget is one number that cannot
 * be exceeded. A region is handed over once; size classes inside (eight per power of two: a block
 * is at most an eighth larger than asked, 16-byte steps below 128), page runs for large blocks, all
 * bookkeeping inside the region too and counted as used. No system call, no lock: one shard, one
 * thread. Blocks are freed with the size they were asked for; that saves a header per block.
 */

#include "common/result.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct heap;

/* A heap begins with these two, so that every write can look at them without a call. */
struct heap_gauge {
    size_t held, limit;
};

/* Bytes that heap_init needs for its own state: the caller places a struct heap at the start of
 * `region`. `region` is 64-byte aligned enclave memory of at least 1 MiB, whatever is in it; it
 * stays the caller's and must outlive the heap. ENCLAVE_MEMORY if it is too small. */
enum err heap_init(void *region, size_t region_bytes, struct heap **ret);
/* The region is the caller's again, whatever was not freed goes with it. NULL is allowed. */
void heap_fini(struct heap *h);

/* At least n bytes (n >= 1), 16-byte aligned, 64-byte aligned from n = 512 on; contents undefined;
 * NULL when the budget is used up, and evicting movable blocks does not help. */
void *heap_alloc(struct heap *h, size_t n);
/* As heap_alloc, zero-filled. */
void *heap_zalloc(struct heap *h, size_t n);
/* `n` is what heap_alloc was asked for. NULL is allowed. Wipes nothing: see key.h for secrets. */
void heap_free(struct heap *h, void *p, size_t n);

/*
 * Blocks that go soon: with the request, the answer or the operation that they are for. Part of the
 * heap can be set aside for them. They lie there when there is no room elsewhere, and nothing else
 * does: so the part is whole again whenever the work is done, however scattered the rest is.
 */

/* Sets `n` bytes aside; 0: gives them back, none may be in use. ENCLAVE_MEMORY: there is no
 * such room. */
enum err heap_set_aside(struct heap *h, size_t n);
size_t heap_aside(const struct heap *h);
/* As heap_alloc, but it tries that part before it evicts anything. */
void *heap_alloc_brief(struct heap *h, size_t n);
/* Why it gave nothing: BUSY if others have blocks in that part, and so will give them back. */
enum err heap_shortage(const struct heap *h);

/*
 * Blocks that their owner can move or give up at any time, HEAP_MOVABLE_MIN bytes or more. They lie
 * above all others, so that evicting them yields long runs of pages (STORE-34). Their owner can ask
 * what lies together: to free whole pages, which then serve any size, or to look at all in turn.
 */
enum { HEAP_MOVABLE_MIN = 256, HEAP_MOVABLE_MAX = 8192, HEAP_MOVABLE_SLAB = 256 };

/* From now on an allocation that finds no room calls `evict` for the movable blocks of n bytes that
 * are in its way. That frees the block, or leaves one that is in use; it returns false if it can
 * free none at present. NULL: there is no owner. */
void heap_set_owner(struct heap *h, bool (*evict)(void *owner, void *block, size_t n), void *owner);
/* As heap_alloc, for the owner's blocks that are not movable. It evicts nothing. */
void *heap_alloc_own(struct heap *h, size_t n);
/* Free bytes below all movable blocks. */
size_t heap_free_low(const struct heap *h);
/* Evicts the lowest slab of movable blocks. False: there is none, or it stays. */
bool heap_evict_lowest(struct heap *h);
/* As heap_alloc_own, but takes fresh pages only if `spare` bytes are left below them for others. */
void *heap_alloc_movable(struct heap *h, size_t n, size_t spare);
/* The blocks of the first slab of movable blocks at or after page *page, written to `ret`; *page
 * becomes the page behind that slab. Only slabs of blocks that hold n bytes count; with `n` 0, all
 * of blocks below HEAP_MOVABLE_MAX. Returns how
 * many blocks; 0: no such slab up to the end of the region, and *page is 0. */
uint32_t heap_movable(const struct heap *h, size_t n, uint32_t *page,
                      void *ret[static HEAP_MOVABLE_SLAB]);

/* Bytes in use, bookkeeping and slack of size classes included; the most there ever were; the
 * limit. What is used depends on the live blocks alone, not on their history. */
size_t heap_used(const struct heap *h);
size_t heap_peak(const struct heap *h);
/* How often heap_alloc, heap_zalloc or heap_alloc_brief has returned NULL. */
uint64_t heap_failures(const struct heap *h);
static inline size_t heap_limit(const struct heap *h)
{
    return ((const struct heap_gauge *)(const void *)h)->limit;
}

/* heap_used, what is set aside, and the free blocks between used ones, which only blocks of their
 * class can have: a page serves other sizes again when its last block is freed. What is left up to
 * heap_limit serves any. */
static inline size_t heap_held(const struct heap *h)
{
    return ((const struct heap_gauge *)(const void *)h)->held;
}

/* The part of it that is pages of movable blocks. */
size_t heap_held_movable(const struct heap *h);
/* About the part of it that stays: neither movable, nor set aside, nor long blocks that go soon. */
size_t heap_held_lasting(const struct heap *h);
/* What one block of n bytes really takes. */
size_t heap_block_bytes(size_t n);

#endif
