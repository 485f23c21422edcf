// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_AMBUSH_H
#define SIM_FAULTS_AMBUSH_H

/*
 * A stage lasts for one round trip, so faults at random times seldom meet one. An ambush begins at
 * the moment when a replica stages a commit, before that replica has sent anything. It has up to
 * three phases. Each cuts some links, and may end with a power cut or the loss of a member.
 */

#include "sim/run.h"

struct ambush {
    bool is_on;
    bool awaits_successor; /* of `other`. Once that votes, the stager is cut off. */
    uint8_t phases_left;
    uint8_t flickers_left; /* These short phases come first if it has waited for a chain. */
    uint8_t stager, other, third, victim; /* hosts */
    uint8_t second_victim; /* On a long path, this host may be lost together with the victim. */
    uint32_t group;
    uint64_t rests_until_ns;
    bool holds[NODES_MAX];         /* by host: its store held keys when it was last seen */
    uint64_t commits_n[NODES_MAX]; /* and for so many commits */
};

/* The process has taken a datagram from the endpoint `from`. */
void ambush_watch(struct run *r, uint8_t process, uint8_t from);
void ambush_end_phase(struct run *r);
/* How long the flush after a hint takes. In an ambush it may outlast the home's patience. */
uint64_t ambush_draw_flush_ns(struct run *r);

#endif
