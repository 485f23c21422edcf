// SPDX-License-Identifier: Apache-2.0
#include "host/run/clock_watch.h"

enum { NS_PER_MS = 1000000, ATTEMPTS = 8 };

/* A thread that is interrupted between two clocks would take the delay for a step, so such a
 * reading is repeated. If all attempts fail, the next poll tries again. */
bool clock_watch_measure(struct clock_offsets *offsets)
{
    for (int i = 0; i < ATTEMPTS; i++) {
        const uint64_t before_ns = clock_now_ns();
        const int64_t date_ms = (int64_t)(clock_wall_ns() - before_ns) / NS_PER_MS;
        const int64_t uptime_ms = (int64_t)(clock_read_ns(CLOCK_BOOTTIME) - before_ns) / NS_PER_MS;

        if (clock_now_ns() - before_ns >= NS_PER_MS) {
            continue;
        }
        if (!clock_watch_is_step(date_ms - offsets->date_ms)) {
            return false;
        }
        *offsets = (struct clock_offsets){.uptime_ms = uptime_ms, .date_ms = date_ms};
        return true;
    }
    return false;
}
