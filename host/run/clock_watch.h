// SPDX-License-Identifier: Apache-2.0
#ifndef HOST_RUN_CLOCK_WATCH_H
#define HOST_RUN_CLOCK_WATCH_H

/* Notices that the machine has slept, or that its date was set (EXP-12). */

#include "boundary/clocks.h"
#include "os/clock.h"

#include <stdbool.h>

/* A smaller step is not noticed. This must exceed the tick of the coarse clock. */
enum { CLOCK_WATCH_STEP_MS = 50 };

static inline bool clock_watch_is_step(int64_t ms)
{
    return ms > CLOCK_WATCH_STEP_MS || ms < -CLOCK_WATCH_STEP_MS;
}

/* The exact part of clock_watch. */
bool clock_watch_measure(struct clock_offsets *offsets);

/* Updates `offsets`, which begin as zero, and returns whether they have changed. `now_ns` is a
 * recent clock_now_ns. A suspension moves the date too, so one cheap reading rules out both. */
static inline bool clock_watch(struct clock_offsets *offsets, uint64_t now_ns)
{
    const int64_t date_ms = (int64_t)(clock_read_ns(CLOCK_REALTIME_COARSE) - now_ns) / 1000000;

    return clock_watch_is_step(date_ms - offsets->date_ms) && clock_watch_measure(offsets);
}

#endif
