// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_BITS_H
#define GATEWAY_SEARCH_BITS_H

/* Sets of rows or fields, by their numbers. */

#include "gateway/search/job.h"

struct bits {
    uint64_t *words;
    size_t n; /* words */
};

/* An empty set for the numbers below `end`. It has no words if the job has failed. */
static inline struct bits bits_new(struct job *job, size_t end)
{
    uint64_t *words = job_take(job, (end + 63) / 64, sizeof(*words));

    return (struct bits){words, words == nullptr ? 0 : (end + 63) / 64};
}

static inline bool bits_has(struct bits set, size_t i)
{
    return i / 64 < set.n && (set.words[i / 64] >> i % 64 & 1) != 0;
}

static inline void bits_put(struct bits set, size_t i, bool is_member)
{
    if (i / 64 < set.n) {
        set.words[i / 64] &= ~(UINT64_C(1) << i % 64);
        set.words[i / 64] |= (uint64_t)is_member << i % 64;
    }
}

/* Raises *i to the next member, unless it is one. Returns false if there is none. */
static inline __attribute__((always_inline)) bool bits_next(struct bits set, uint32_t *i)
{
    for (; *i / 64 < set.n; *i = (*i | 63) + 1) {
        const uint64_t rest = set.words[*i / 64] >> *i % 64;

        if (rest != 0) {
            *i += (uint32_t)__builtin_ctzll(rest);
            return true;
        }
    }
    return false;
}

static inline size_t bits_count(struct bits set)
{
    size_t n = 0;

    for (size_t i = 0; i < set.n; i++) {
        n += (size_t)__builtin_popcountll(set.words[i]);
    }
    return n;
}

#endif
