// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_INDEX_INTERNAL_H
#define TRUSTED_STORE_STORE_INDEX_INTERNAL_H

/* Inside of the index: how nodes refer to each other, and changes that either happen or do not. */

#include "common/check.h"
#include "common/prefetch.h"
#include "trusted/store/store_index.h"
#include "trusted/store/store_ref.h"
#include "trusted/store/store_search.h"

enum {
    STORE_LINE = 64,
    STORE_HEAD_LINES = 4,  /* head and entries of a typical leaf, */
    STORE_INNER_LINES = 6, /* and of a full inner node */
};

/* Nodes that a change builds and those they replace. */
struct store_change {
    struct store_index *index;
    bool shrinks; /* less memory is needed afterwards: the reserve may be used */
    uint32_t fresh_n, stale_n;
    struct store_node *fresh[2 * STORE_DEPTH_MAX + 2];
    struct store_node *stale[2 * STORE_DEPTH_MAX + 2];
};

static inline struct store_node *node_at(const struct store_index *x, uint32_t ref)
{
    return store_deref(x->heap, ref);
}

static inline size_t payload_len(bool leaf)
{
    return leaf ? STORE_RECORD_LEN : STORE_CHILD_LEN;
}

/* The child left of entry `at`. */
static inline uint32_t child(struct store_node *x, unsigned at)
{
    uint32_t ref = x->first;

    if (at > 0) {
        memcpy(&ref, store_node_payload(x, at - 1), sizeof(ref));
    }
    return ref;
}

static inline void set_child(struct store_node *x, unsigned at, uint32_t ref)
{
    if (at > 0) {
        memcpy(store_node_payload(x, at - 1), &ref, sizeof(ref));
    } else {
        x->first = ref;
    }
}

/* Always inline: gcc drops a call whose result is not used, because prefetches are no effect. */
static STORE_INLINE struct store_node *enter(const struct store_index *x, uint32_t ref,
                                             unsigned lines)
{
    struct store_node *node = node_at(x, ref);

#pragma GCC unroll 4
    for (unsigned i = 0; i < STORE_HEAD_LINES; i++) {
        __builtin_prefetch((const uint8_t *)node + (size_t)i * STORE_LINE);
    }
#pragma GCC unroll 2
    for (unsigned i = STORE_HEAD_LINES; i < lines; i++) {
        __builtin_prefetch((const uint8_t *)node + (size_t)i * STORE_LINE);
    }
    return node;
}

static STORE_INLINE void store_fetch_record(struct store_node *leaf, unsigned at)
{
    enum { KEY_TAIL = 24 }; /* what stands behind a record, for most keys */

    prefetch(store_node_payload(leaf, at), STORE_RECORD_LEN + KEY_TAIL);
}

static STORE_INLINE void store_fetch_value(const struct store_index *x, const uint8_t *payload)
{
    const struct store_record r = store_record_load(payload);

    if (store_record_is_outside(&r)) {
        size_t block = store_padded(store_record_len(&r)) + STORE_BLOCK_EXTRA;

        prefetch(store_arena_near(x->pager.arena, r.place),
                 block < STORE_PREFETCH_BYTES ? block : STORE_PREFETCH_BYTES);
    }
}

/* False: the cold leaf is lost, or too long for a copy. */
static STORE_INLINE bool store_fetch_page(const struct store_index *x, uint32_t ref)
{
    const struct store_cold *cold = store_deref(x->heap, ref & ~STORE_REF_COLD);

    if (cold->block == 0 || cold->block > STORE_COPY_MAX) {
        return false;
    }
    prefetch(store_arena_near(x->pager.arena, cold->place), cold->block + (size_t)AEAD_TAG_LEN);
    return true;
}

/* In use: stays at least until the next call, and as a rule longer. */
static inline void use(struct store_index *x, struct store_node *leaf)
{
    if (leaf->hot < STORE_HOT_MAX) {
        leaf->hot++;
    }
    x->pager.pinned[0] = leaf;
}

/* What nodes should not be longer than. Small pages keep keys that are used apart from others, and
 * cost less to load. */
static inline size_t store_index_soft(const struct store_index *x, bool leaf)
{
    return !leaf ? STORE_INNER_SOFT : x->pager.cold > 0 ? STORE_PAGE_SOFT : STORE_NODE_SOFT;
}

/* Lines of the node below `level` that are asked for at once. Of a leaf all: in which of them the
 * key lies is known only when the first ones are there, and that would be one wait more. */
static inline unsigned store_index_lines(const struct store_index *x, uint32_t level)
{
    if (!store_index_is_far(x)) {
        return STORE_HEAD_LINES;
    }
    return level + 1 < x->depth ? (unsigned)STORE_INNER_LINES
                                : (unsigned)store_index_soft(x, true) * 3 / 4 / STORE_LINE;
}

/* ---- store_index.c ---- */

/* The cache learns what the key is held with now, if it knows it; NULL: nothing. */
void store_index_change_cached(struct store_index *x, struct bytes key,
                               const struct store_record *r);

/* store_index_find_far of a key whose way and hash are known. */
const uint8_t *store_index_find_below(struct store_index *x, const struct store_way *w,
                                      struct bytes key, const struct store_hash *hash);

/* ---- store_index_prefetch.c ---- */

static inline void store_hints_clear(struct store_hints *all)
{
    all->n = all->announced = all->under_way = all->next = all->misses = 0;
}

/* The key's lookup, if it was announced. */
struct store_hint *store_hints_search(struct store_hints *all, struct bytes key);
static inline struct store_hint *store_index_hint(struct store_index *x, struct bytes key)
{
    return x->hints.n == 0 ? NULL : store_hints_search(&x->hints, key);
}
/* An inner node changes, or goes: ways that end there are not known any more. */
void store_index_forget_ways(struct store_index *x, const struct store_node *node);

/* ---- store_index_loan.c ---- */

static inline bool store_is_lent(const uint8_t *payload)
{
    return store_record_load(payload).value == STORE_LENT;
}

/* The copy of a cold leaf lends the record that `e` has already. The caller seals the leaf. */
void store_loan_begin(struct store_index *x, struct store_cached *e, const struct store_hash *key,
                      const struct store_node *leaf, uint8_t *payload);
/* Where the cache has the record that was lent from this place. */
uint8_t *store_loan_record(const struct store_index *x, const uint8_t *payload);
/* An open leaf takes back one record, or all. The cache keeps copies of them. */
void store_loan_recall(struct store_index *x, struct store_node *leaf, uint8_t *payload);
void store_loans_recall(struct store_index *x, struct store_node *leaf);
/* The cache gives a record back. This disturbs no lookup and no walk that is under way. */
void store_loan_return(struct store_index *x, struct store_cached *loan);
/* Gives up one chunk of the cache, as store_cache_shrink does. */
void store_index_shrink_cache(struct store_index *x, void *chunk);

/* ---- store_index_page.c ---- */

/* A block for a leaf of n bytes; others are paged out for it. NULL: none could. */
void *store_leaf_alloc(struct store_index *x, size_t n);
/* The same from the heap's reserve, and nothing makes way. */
void *store_leaf_alloc_briefly(struct store_index *x, size_t n);
/* The cold leaf below place `at` of its parent, resident from now on, or a copy that is good until
 * the next such call. NULL: it is lost. */
struct store_node *store_leaf_load(struct store_index *x, struct store_node *parent, unsigned at,
                                   enum store_want want);
/* A record of a cold leaf was used: remembers it, and sees to it that there is room for more. */
void store_leaf_remember(struct store_index *x, const struct store_hash *key,
                         const struct store_record *r);
/* The copy of a cold leaf, if one is open. */
struct store_node *store_leaf_opened(struct store_index *x, uint32_t ref);
/* That copy, or a new one that displaces none. NULL: the leaf is lost. */
struct store_node *store_leaf_open_aside(struct store_index *x, uint32_t ref);
/* Whether the leaf of this descriptor is lost. */
static inline bool store_leaf_is_lost(const struct store_index *x, uint32_t ref)
{
    return x->pager.lost != 0 && ((const struct store_cold *)store_deref(x->heap, ref))->block == 0;
}

/* Opens a cold leaf for announced lookup `i`. NULL: not now. */
struct store_node *store_leaf_prefetch(struct store_index *x, uint32_t ref, unsigned i);
void store_pager_fini(struct store_index *x);
/* What the leaf holds has changed. False: it is a copy; the cold leaf has changed with it. */
bool store_leaf_changed(struct store_index *x, struct store_node *leaf);
/* False: it is a copy. */
bool store_leaf_stays(const struct store_node *leaf);
/* Gives the place in host memory back. */
void store_pager_release(struct store_index *x, struct store_cold *cold);
/* Gives the place and the descriptor back; 0 is allowed. */
void store_pager_forget(struct store_index *x, uint32_t ref);

/* One step down; `lines` of what is there are asked for. NULL: lost. */
static inline struct store_node *go_down(struct store_index *x, struct store_node *node,
                                         unsigned at, enum store_want want, unsigned lines)
{
    uint32_t ref = child(node, at);

    if (__builtin_expect(store_is_cold(ref), 0)) {
        return store_leaf_load(x, node, at, want);
    }
    return enter(x, ref, lines);
}

/* ---- store_index_limit.c ---- */

/* Bytes of the heap that there are for leaves, cached records and all that stays. */
static inline size_t store_index_room(const struct store_index *x)
{
    return heap_limit(x->heap) - heap_aside(x->heap) - x->pager.reserve;
}

/* Bytes of the heap's pages that hold leaves. */
static inline size_t store_index_leaf_bytes(const struct store_index *x)
{
    return heap_held_movable(x->heap) - (size_t)x->cache.chunks_n * STORE_CACHE_CHUNK;
}

/* Memory is so full of what cannot be paged out that there must not be more of it. */
bool store_leaf_cramped(const struct store_index *x);

/* ---- store_index_change.c ---- */

/* A new node with room for `need` bytes, head and prefix included; NULL when the heap is full. */
struct store_node *store_change_build(struct store_change *c, bool leaf, size_t need,
                                      struct bytes prefix);
/* The change failed: only the new nodes go. */
void store_change_undo(struct store_change *c);
/* The change is linked in: the nodes that it replaced go. */
void store_change_settle(struct store_change *c);
void store_index_discard(struct store_index *x, struct store_node *node);

/* Puts a reference to a new node where the one at `level` of the path was. */
void store_index_relink(struct store_index *x, const struct store_path *path, uint32_t level,
                        const struct store_node *node);
/* The separator that bounds level `level` of the path from below (or above), written to `to`;
 * empty where there is none: then that side has nothing in common with the other. */
struct bytes store_index_fence(const struct store_path *path, uint32_t level, bool above,
                               uint8_t *to);

static inline size_t common_len(struct bytes a, struct bytes b)
{
    size_t n = a.n < b.n ? a.n : b.n;
    size_t i = 0;

    while (i < n && a.p[i] == b.p[i]) {
        i++;
    }
    return i;
}

#endif
