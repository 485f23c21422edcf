// SPDX-License-Identifier: Apache-2.0
#ifndef OS_CLOCK_H
#define OS_CLOCK_H

/* The system's clocks. The host sets them, so they are only hints to trusted code. */

#include <stdint.h>
#include <time.h>

static inline uint64_t clock_read_ns(clockid_t clock)
{
    struct timespec ts;

    (void)clock_gettime(clock, &ts);
    return (uint64_t)ts.tv_sec * 1000000000U + (uint64_t)ts.tv_nsec;
}

/* CLOCK_MONOTONIC. The only clock of the data path. */
static inline uint64_t clock_now_ns(void)
{
    return clock_read_ns(CLOCK_MONOTONIC);
}

static inline uint64_t clock_now_ms(void)
{
    return clock_now_ns() / 1000000;
}

/* The same clock as of the kernel's last tick, which is at most 10 ms ago. Reading it does not wait
 * for the instructions before. */
static inline uint64_t clock_tick_ns(void)
{
    return clock_read_ns(CLOCK_MONOTONIC_COARSE);
}

/* Since 1970. This clock may step in either direction. */
static inline uint64_t clock_wall_ns(void)
{
    return clock_read_ns(CLOCK_REALTIME);
}

static inline uint64_t clock_wall_ms(void)
{
    return clock_wall_ns() / 1000000;
}

/* A time or a duration in the form that nanosleep and pthread_cond_timedwait take. */
static inline struct timespec clock_timespec(uint64_t ns)
{
    return (struct timespec){(time_t)(ns / 1000000000U), (long)(ns % 1000000000U)};
}

#endif
