// SPDX-License-Identifier: Apache-2.0
#ifndef BOUNDARY_CLOCKS_H
#define BOUNDARY_CLOCKS_H

#include <stdint.h>

/* How far a host's other clocks are ahead of a monotonic one. These hints change only when the
 * machine has slept or its date was set, and they affect only times to live (EXP-12). */
struct clock_offsets {
    int64_t uptime_ms; /* The uptime includes suspensions, and cannot be set. */
    int64_t date_ms;   /* Unix time; 0: unknown */
};

#endif
