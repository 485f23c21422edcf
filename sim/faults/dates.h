// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_DATES_H
#define SIM_FAULTS_DATES_H

/*
 * The uptimes and dates of hosts (EXP-12, EXP-13, DUR-34), in half of the durable runs with times
 * to live. The time without power counts in these runs. Hosts whose clocks may lie also sleep, get
 * wrong dates, and boot with them.
 */

#include "sim/run.h"

struct dates {
    struct host_date {
        int64_t slept_ms, error_ms;
        bool was_wrong;
    } of[NODES_MAX];
};

bool dates_are_used(const struct run *r);
/* The process has loaded its disk, and learns the time. */
void dates_boot(struct run *r, uint8_t process);
/* Gives the process a date, which was `start_ms` when the run began. Only for runs without them. */
void dates_set(struct run *r, uint8_t process, int64_t start_ms);
/* Before a tick of the process. May move its host's clocks, and judges what its timers do. */
void dates_disturb(struct run *r, uint8_t process);

#endif
