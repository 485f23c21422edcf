// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_SEARCH_H
#define TRUSTED_STORE_STORE_SEARCH_H

/* The search in one node. Every operation does it at every level, so the usual case is inline: at
 * most one entry has the head of the key. */

#include "trusted/store/store_node.h"

#define STORE_INLINE inline __attribute__((always_inline))

static inline uint64_t store_word_at(const uint8_t *p)
{
    uint64_t word;

    memcpy(&word, p, sizeof(word));
    return word;
}

/* The first bytes as a number that orders as they do; missing ones count as zero. */
static STORE_INLINE uint32_t store_head_of(struct bytes suffix)
{
    uint32_t v = 0;

    if (__builtin_expect(suffix.n >= STORE_HEAD_LEN, 1)) {
        memcpy(&v, suffix.p, sizeof(v));
        return __builtin_bswap32(v);
    }
    for (size_t i = 0; i < suffix.n; i++) {
        v |= (uint32_t)suffix.p[i] << (24 - 8 * i);
    }
    return v;
}

/* Skips `step` entries if the last of them is below the head. No branch on that can be predicted,
 * and gcc makes one of the portable form. */
static STORE_INLINE const uint8_t *store_node_skip(const uint8_t *entry, size_t step, uint32_t head)
{
    const uint8_t *next = entry + step * STORE_ENTRY_LEN;
    uint32_t last;

    memcpy(&last, next - STORE_ENTRY_LEN, sizeof(last));
#ifdef __x86_64__
    __asm__("cmpl %2, %1; cmovb %3, %0" : "+r"(entry) : "rm"(last), "r"(head), "r"(next) : "cc");
    return entry;
#else
    return last < head ? next : entry;
#endif
}

/* The first entry whose head is not below `head`. The first comparison leaves a power of two of
 * possible answers, so the other steps need no bounds (Shar's binary search). */
static STORE_INLINE unsigned store_node_bound(const struct store_node *x, uint32_t head)
{
    if (x->n == 0) {
        return 0;
    }
    unsigned steps = 31 ^ (unsigned)__builtin_clz(x->n);
    unsigned excess = x->n - (1U << steps);
    size_t skipped = (excess + 1) & -(unsigned)(store_node_head(x, excess) < head);
    const uint8_t *entry = x->b + skipped * STORE_ENTRY_LEN;

    for (; steps > 4; steps--) {
        entry = store_node_skip(entry, (size_t)1 << (steps - 1), head);
    }
    /* Most nodes have 16 entries or more, and a step of constant size is three instructions. */
    if (steps == 4) {
        entry = store_node_skip(store_node_skip(entry, 8, head), 4, head);
        entry = store_node_skip(store_node_skip(entry, 2, head), 1, head);
    } else {
        for (size_t step = (1U << steps) / 2; step > 0; step /= 2) {
            entry = store_node_skip(entry, step, head);
        }
    }
    return (unsigned)(entry - x->b) / STORE_ENTRY_LEN;
}

/* Whether a leaf has an entry `at`, and that is the one of this suffix. */
static STORE_INLINE bool store_leaf_has_at(struct store_node *leaf, unsigned at,
                                           struct bytes suffix)
{
    if (at >= leaf->n || store_node_head(leaf, at) != store_head_of(suffix)) {
        return false;
    }
    struct store_cell c = store_node_cell(leaf, at, STORE_RECORD_LEN);

    if (c.suffix_len != suffix.n || suffix.n <= STORE_HEAD_LEN) {
        return c.suffix_len == suffix.n;
    }
    const uint8_t *tail = suffix.p + STORE_HEAD_LEN;
    size_t n = suffix.n - STORE_HEAD_LEN;

    if (n >= 8 && n <= 16) {
        return store_word_at(tail) == store_word_at(c.tail) &&
               store_word_at(tail + n - 8) == store_word_at(c.tail + n - 8);
    }
    return memcmp(tail, c.tail, n) == 0;
}

struct store_position {
    unsigned at; /* the first entry that is not below the key */
    bool found;  /* it equals the key */
};

/* Goes on from `first`, which store_node_bound has returned, among entries with equal heads. */
struct store_position store_node_search_tails(struct store_node *x, size_t payload_len,
                                              struct bytes suffix, unsigned first);

static STORE_INLINE struct store_position store_leaf_search(struct store_node *leaf,
                                                            struct bytes key)
{
    struct bytes suffix = store_node_suffix(leaf, key);
    unsigned at = store_node_bound(leaf, store_head_of(suffix));

    return store_leaf_has_at(leaf, at, suffix)
               ? (struct store_position){at, true}
               : store_node_search_tails(leaf, STORE_RECORD_LEN, suffix, at);
}

/* How many separators are not above the key: the child to go down to. */
static STORE_INLINE unsigned store_node_route(struct store_node *x, struct bytes key)
{
    struct bytes suffix = store_node_suffix(x, key);
    uint32_t head = store_head_of(suffix);
    unsigned at = store_node_bound(x, head);

    if (at == x->n || store_node_head(x, at) != head) {
        return at;
    }
    struct store_position p = store_node_search_tails(x, STORE_CHILD_LEN, suffix, at);

    return p.at + p.found;
}

#endif
