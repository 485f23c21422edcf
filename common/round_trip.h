// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_ROUND_TRIP_H
#define COMMON_ROUND_TRIP_H

/*
 * The round trip to a replica (CLI-34): the least time in which it has answered a probe in the last
 * 10 to 20 s. Queues and stalls only add to a sample, so the least one tells the distance.
 */

#include <stdbool.h>
#include <stdint.h>

static const uint64_t ROUND_TRIP_WINDOW_NS = UINT64_C(10000000000);
/* The clock is the host's, and no sample may make a timer wait for ever. */
static const uint64_t ROUND_TRIP_MAX_NS = UINT64_C(1000000000);
static const uint64_t ROUND_TRIP_JUMP_NS = UINT64_C(5000000);
static const uint64_t ROUND_TRIP_SLACK_NS = UINT64_C(250000);

struct round_trip {
    uint64_t ns;                      /* 0: unknown */
    uint64_t window_ns, window_at_ns; /* the least sample of this window, and its beginning */
    uint64_t jumped_ns;               /* the last sample, if it was far above `ns` */
};

/* Any answer shows that the round trip is no longer than it took. */
static inline void round_trip_bound(struct round_trip *t, uint64_t took_ns)
{
    if (took_ns < t->window_ns) {
        t->window_ns = took_ns;
        t->ns = took_ns < t->ns ? took_ns : t->ns;
    }
}

/* A probe was answered. Two samples in a row that are far above the estimate replace it at once,
 * because timers would be too short until the window has passed. */
static inline void round_trip_add(struct round_trip *t, uint64_t took_ns, uint64_t now_ns)
{
    const uint64_t ns = took_ns < ROUND_TRIP_MAX_NS ? took_ns + 1 : ROUND_TRIP_MAX_NS;
    const bool has_jumped = ns > t->ns + t->ns / 8 + ROUND_TRIP_JUMP_NS;

    if (t->window_ns == 0 || (has_jumped && t->jumped_ns != 0)) {
        const uint64_t least_ns = t->jumped_ns != 0 && t->jumped_ns < ns ? t->jumped_ns : ns;

        *t = (struct round_trip){least_ns, least_ns, now_ns, 0};
        return;
    }
    t->jumped_ns = has_jumped ? ns : 0;
    if (now_ns - t->window_at_ns >= ROUND_TRIP_WINDOW_NS) {
        t->ns = t->window_ns;
        t->window_ns = UINT64_MAX;
        t->window_at_ns = now_ns;
    }
    round_trip_bound(t, ns);
}

/* Whether going there and back costs more than asking twice where it takes `near_ns`. */
static inline bool round_trip_is_far(uint64_t ns, uint64_t near_ns)
{
    return ns > 2 * near_ns + ROUND_TRIP_SLACK_NS;
}

#endif
