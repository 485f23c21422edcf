// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_POWER_H
#define SIM_FAULTS_POWER_H

/* Durable mode: a disk for each host that keeps only what was flushed, and power cuts. */

#include "sim/run.h"
#include "trusted/journal/journal.h"

struct power_file {
    uint8_t *p;
    size_t n, flushed, room;
};

struct power_disk {
    struct power_file file[JOURNAL_FILES];
    uint32_t incarnation; /* whose memory it holds, or who is to load it; 0: nobody's */
    bool is_loading;
};

struct journal_disk power_calls(struct power_disk *d);

/* These do nothing unless the run is durable. */
void power_attach(struct run *r, uint8_t process);
/* The keeper's step of DUR-7. True: the register has changed. */
bool power_return(struct run *r);
void power_close(struct run *r);

/* Ends all processes at once, or all but that of `host`. */
void power_cut(struct run *r, uint8_t host);

#endif
