// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_RELEASES_H
#define SIM_FAULTS_RELEASES_H

/*
 * Members of different releases (swarm.upgrades). Whenever a process starts, its host may have been
 * upgraded or set back, and the keeper raises the level by the rules of production.
 *
 * Every process runs this tree's code. One of an older release is one that must never be asked a
 * question, or given a configuration, of a level that it does not know; it is the simulator that
 * notices (LVL-5, LVL-6). Real programs of release 0.8 take part in scripts/upgrade.
 */

#include "common/prng.h"
#include "sim/registrar.h"

/* A level that no release has yet. OFFER, which the protocol can do without, plays its new message,
 * so that the way in which a message is introduced is always under test. */
enum { RELEASES_NEXT_LEVEL = LEVEL_NEWEST + 1 };

struct releases {
    struct prng prng;
    uint8_t installed[NODES_MAX];    /* By host: the newest level of the programs there. */
    uint8_t knows[INCARNATIONS_MAX]; /* The same of each process. */
    uint8_t said[INCARNATIONS_MAX];  /* What the present keeper has heard of that. */
    bool held;
};

/* Returns the level at which the cluster is founded. */
uint32_t releases_open(struct run *r);
/* Decides which release the host starts for this incarnation. False: the keeper refuses it. */
bool releases_admit(struct run *r, uint8_t host, uint32_t incarnation);
void releases_hear(struct run *r, uint32_t incarnation);
/* The keeper has lost its memory. */
void releases_forget(struct run *r);
/* True if the keeper has proposed a higher level. */
bool releases_raise(struct run *r);
/* The level at which the incarnation works under this configuration. */
uint32_t releases_level(const struct run *r, const struct cluster *c, uint32_t incarnation);
/* Judges the configuration of a process, and all that it has been asked so far. */
void releases_check(struct run *r, uint8_t process);
/* False if every member knows a higher level than the cluster has. */
bool releases_are_used(const struct run *r);

#endif
