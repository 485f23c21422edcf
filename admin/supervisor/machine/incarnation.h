// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_MACHINE_INCARNATION_H
#define ADMIN_SUPERVISOR_MACHINE_INCARNATION_H

/*
 * Decides whether the CAS's entry for a node describes the replica that this machine runs (CAS-70).
 *
 * A machine with a key starts its replica only when the CAS has given up the previous one. A
 * machine without a key cannot report that loss, so its new replica waits while the CAS still lists
 * the predecessor. What the CAS says of the predecessor must not end the new process.
 *
 * `node` is the node's entry in /v1/health, or NULL if it has none.
 */

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

/* All zero for a replica that has not started. */
struct incarnation {
    bool has_baseline;
    int64_t predecessor; /* Incarnations up to this one may belong to earlier processes. */
    int64_t own;         /* 0 until the replica is known to have joined */
    unsigned live_n;     /* observations in a row in which the entry was live */
};

enum incarnation_state {
    INCARNATION_UNKNOWN, /* The replica may still be starting, or waiting to join. */
    INCARNATION_CURRENT, /* The entry describes it. */
    INCARNATION_FORMER,  /* It is no longer a member. */
};

/* For a machine without a key. Only the first call counts, so make it before the replica starts. */
void incarnation_note_predecessor(struct incarnation *i, const json_t *node);
enum incarnation_state incarnation_observe(struct incarnation *i, const json_t *node,
                                           bool is_keyless);

#endif
