// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_DISKS_H
#define SIM_FAULTS_DISKS_H

/* Disks that are full or slow. These functions do nothing unless the run has `bad_disks`. */

#include "sim/run.h"

/* With all but the first two, no operation may fail while two nodes are healthy. */
enum disk_faults {
    DISKS_PERFECT,
    DISKS_ANY,      /* Any number of disks fill and stall. */
    DISKS_RENTED,   /* Every flush takes 10 ms. */
    DISKS_ONE_SLOW, /* One disk after another is slow, or stalls for seconds. */
    DISKS_ONE_FULL, /* One disk stays full while members are lost and replaced. */
};

struct bad_disk {
    uint32_t boot;     /* of the process that reserves space on it */
    uint64_t file_max; /* that a file may grow to; 0: any */
    uint64_t flush_ns; /* that a flush takes */

    uint64_t shortfall; /* It reserves so much less than it is asked for. */
    uint64_t declined;  /* The process's count of commits that were declined for space. */
};

enum disk_phase {
    DISK_PHASE_HEALTHY,
    DISK_PHASE_BAD,
    DISK_PHASE_RECOVERING, /* Members were lost while the disk is full. */
    DISK_PHASE_REPLACING,  /* Another node takes the place of the full one. */
};

struct bad_disks {
    struct bad_disk of[NODES_MAX]; /* by host */
    uint64_t change_at_ns;
    enum disk_phase phase;
    uint8_t bad_host;
    uint64_t phase_began_ns;
    uint64_t excused_until_ns; /* Operations that began earlier may fail. */
};

/* After each step of a process: checks its disk, makes it wait, and changes the disks at times. */
void disks_watch(struct run *r, uint8_t process);
/* With one full disk, a restart is a power cut at a suitable time. Otherwise returns false. */
bool disks_take_restart(struct run *r);
/* Whether this member's copy waits for space. */
bool disks_stop_copy(const struct run *r, uint32_t incarnation);
/* Whether fewer than two nodes were healthy at some time since then. */
bool disks_excuse_failure(const struct run *r, uint64_t began_ns);
/* Judges a native operation. For example, no delete is refused for lack of space (SPC-3). */
void disks_check_outcome(struct run *r, size_t op, enum err status);

#endif
