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
static STORE_INLINE const uint8_t *store_node_lower(const struct store_node *x, uint32_t head)
{
    const size_t n = x->n;

    if (n == 0) {
        return x->b;
    }
    size_t step = (size_t)1 << (31 ^ (unsigned)__builtin_clz((unsigned)n));
    const uint8_t *entry = store_node_skip(x->b, n - step + 1, head);

    for (; step > 16; step /= 2) {
        entry = store_node_skip(entry, step / 2, head);
    }
    /* Most nodes have 8 entries or more, and a step of constant size is three instructions. */
    if (__builtin_expect(step >= 8, 1)) {
        entry = step == 16 ? store_node_skip(entry, 8, head) : entry;
        return store_node_skip(store_node_skip(store_node_skip(entry, 4, head), 2, head), 1, head);
    }
    entry = step == 4 ? store_node_skip(entry, 2, head) : entry;
    return step >= 2 ? store_node_skip(entry, 1, head) : entry;
}

/* The number of that entry. */
static STORE_INLINE unsigned store_node_bound(const struct store_node *x, uint32_t head)
{
    return (unsigned)(store_node_lower(x, head) - x->b) / STORE_ENTRY_LEN;
}

static STORE_INLINE bool store_entry_has_head(const struct store_node *x, const uint8_t *entry,
                                              uint32_t head)
{
    return entry != x->b + (size_t)x->n * STORE_ENTRY_LEN && store_entry_head(entry) == head;
}

/* Whether the record belongs to this suffix, which has its head and is brief. */
static STORE_INLINE bool store_record_has_tail(const uint8_t *payload, struct bytes suffix)
{
    /* The cell has the suffix without its head, behind one byte of length. */
    const uint8_t *whole = payload + STORE_RECORD_LEN + 1 - STORE_HEAD_LEN;
    const size_t last = suffix.n - sizeof(uint64_t);

    if (payload[STORE_RECORD_LEN] != suffix.n) {
        return false;
    }
    if (suffix.n < STORE_HEAD_LEN + sizeof(uint64_t)) {
        size_t at = STORE_HEAD_LEN;

        while (at < suffix.n && whole[at] == suffix.p[at]) {
            at++;
        }
        return at >= suffix.n;
    }
    for (size_t at = STORE_HEAD_LEN; at < last; at += sizeof(uint64_t)) {
        if (store_word_at(whole + at) != store_word_at(suffix.p + at)) {
            return false;
        }
    }
    return store_word_at(whole + last) == store_word_at(suffix.p + last);
}

/* Whether a leaf has an entry `at`, and that is certainly the one of this suffix. */
static STORE_INLINE bool store_leaf_has_at(struct store_node *leaf, unsigned at,
                                           struct bytes suffix)
{
    return at < leaf->n && store_node_head(leaf, at) == store_head_of(suffix) &&
           suffix.n <= STORE_BRIEF && store_record_has_tail(store_node_payload(leaf, at), suffix);
}

struct store_position {
    unsigned at; /* the first entry that is not below the key */
    bool found;  /* it equals the key */
};

/* Goes on from `first`, which store_node_bound has returned, among entries with equal heads. */
struct store_position store_node_search_tails(struct store_node *x, size_t payload_len,
                                              struct bytes suffix, unsigned first);

/* Goes on from the entry that store_node_bound has returned. */
static STORE_INLINE struct store_position store_leaf_search_from(struct store_node *leaf,
                                                                 struct bytes key, unsigned at)
{
    struct bytes suffix = store_node_suffix(leaf, key);

    return store_leaf_has_at(leaf, at, suffix)
               ? (struct store_position){at, true}
               : store_node_search_tails(leaf, STORE_RECORD_LEN, suffix, at);
}

static STORE_INLINE struct store_position store_leaf_search(struct store_node *leaf,
                                                            struct bytes key)
{
    return store_leaf_search_from(
        leaf, key, store_node_bound(leaf, store_head_of(store_node_suffix(leaf, key))));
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
