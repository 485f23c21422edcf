// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_CLOCKS_REPLICA_CLOCKS_H
#define TRUSTED_REPLICA_CLOCKS_REPLICA_CLOCKS_H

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
    bool has_origin, counts_downtime;
};

/* Call this before the first datagram, and whenever an offset from `now_ns` has changed. */
void replica_set_clocks(struct replica *r, uint64_t now_ns, struct clock_offsets offsets);
/* The part of skipped_ms that only the date has shown, and that its correction takes back. */
uint64_t replica_date_lead_ms(const struct replica *r);
/* DUR-34: the journal that was just loaded ended at this date, with this replica_date_lead_ms. Its
 * timers stand at their time less that lead. The first replica_set_clocks goes on from there. */
void replica_resume_clocks(struct replica *r, int64_t date_ms, uint64_t lead_ms,
                           bool counts_downtime);

/* Hands the lead and the date to the replication of one group. */
struct abd;
void replica_tell_clocks(const struct replica *r, struct abd *abd);

#endif
