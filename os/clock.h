// SPDX-License-Identifier: Apache-2.0
#ifndef OS_CLOCK_H
#define OS_CLOCK_H

#include <stdint.h>
#include <time.h>

/* CLOCK_MONOTONIC. The only clock of the data path, and only a hint to trusted code. */
static inline uint64_t clock_now_ns(void)
{
    struct timespec ts;

    (void)clock_gettime(CLOCK_MONOTONIC, &ts);
    return (uint64_t)ts.tv_sec * 1000000000U + (uint64_t)ts.tv_nsec;
}

/* The same clock as of the kernel's last tick, which is at most 10 ms ago. Reading it does not wait
 * for the instructions before. */
static inline uint64_t clock_tick_ns(void)
{
    struct timespec ts;

    (void)clock_gettime(CLOCK_MONOTONIC_COARSE, &ts);
    return (uint64_t)ts.tv_sec * 1000000000U + (uint64_t)ts.tv_nsec;
}

#endif
