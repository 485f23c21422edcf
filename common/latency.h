// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_LATENCY_H
#define COMMON_LATENCY_H

#include <stdint.h>

enum { LATENCY_BUCKETS = 24 };

/* A histogram. Bucket i counts durations from 2^i to below 2^(i+1) microseconds; the first and the
 * last take what lies beyond. */
struct latency {
    uint64_t buckets[LATENCY_BUCKETS];
    uint64_t sum_us;
};

static inline uint32_t latency_bucket(uint64_t us)
{
    uint32_t bucket = 63 - (uint32_t)__builtin_clzll(us | 1);

    return bucket < LATENCY_BUCKETS ? bucket : LATENCY_BUCKETS - 1;
}

static inline void latency_add(struct latency *l, uint64_t us)
{
    l->buckets[latency_bucket(us)]++;
    l->sum_us += us;
}

#endif
