// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_CLOCKS_H
#define TRUSTED_REPLICA_REPLICA_CLOCKS_H

/*
 * A shard's own clock leaves out long pauses, suspensions and the time without power. That suits
 * timeouts, but a time to live must count them. Timers therefore follow whichever has advanced
 * most: the own clock, the host's uptime, or its date (EXP-12).
 */

#include "boundary/clocks.h"

#include <stdbool.h>

struct replica;

struct replica_clocks {
    /* The offsets from the own clock: now, and at which no time would have been skipped. */
    struct clock_offsets now, origin;
    uint64_t skipped_ms; /* Timers have run so much longer than the own clock. */
    bool has_origin;
};

/* Call this before the first datagram, and whenever an offset from `now_ns` has changed. */
void replica_set_clocks(struct replica *r, uint64_t now_ns, struct clock_offsets offsets);
/* DUR-34: the timers that were just loaded stood at this date. The first replica_set_clocks then
 * runs them for the time since. */
void replica_count_downtime(struct replica *r, int64_t date_ms);

#endif
