// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_CHECK_TIMERS_H
#define SIM_CHECK_TIMERS_H

/*
 * Judges times to live over a return from the disk (DUR-21). A timer must come back with at least
 * what it had left when its process ended, and at most what it had left at the last flush. Both are
 * read on the host's own clock, so this also holds where that clock lies.
 */

#include "sim/run.h"
#include "trusted/wire/tag.h"

/* What the timers of the clients' keys had left at one moment. A zero lease: the key had none. */
struct timers {
    struct tag lease[KEYS_MAX];
    uint64_t left_ms[KEYS_MAX];
    uint64_t date_ms; /* the host's; 0: the process knows none, or cannot record it */
};

void timers_read(struct run *r, uint8_t process, struct timers *ret);
/* The process has just loaded the disk of one of which these were read. */
void timers_judge(struct run *r, uint8_t process, const struct timers *at_flush,
                  const struct timers *at_end);
/* EXP-12, DUR-34: by the host's date, each timer ends no later than it did in `latest`, and no
 * sooner than in `soonest`. */
void timers_judge_ends(struct run *r, uint8_t process, const struct timers *latest,
                       const struct timers *soonest);

#endif
