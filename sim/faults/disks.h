// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_DISKS_H
#define SIM_FAULTS_DISKS_H

/* Disks that are full or slow. These functions do nothing unless the run has `bad_disks`. */

#include "sim/run.h"

struct bad_disk {
    uint32_t boot;     /* of the process that reserves space on it */
    uint64_t file_max; /* that a file may grow to; 0: any */
    uint64_t flush_ns; /* that a flush takes */
};

struct bad_disks {
    struct bad_disk of[NODES_MAX]; /* by host */
    uint64_t change_at_ns;
};

/* After each step of a process: checks its disk, makes it wait, and changes the disks at times. */
void disks_watch(struct run *r, uint8_t process);
/* SPC-3: no delete is refused for lack of space. */
void disks_check_outcome(struct run *r, enum client_op op, enum err status);

#endif
