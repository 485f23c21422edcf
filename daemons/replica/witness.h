// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_WITNESS_H
#define DAEMONS_REPLICA_WITNESS_H

/* What a node keeps for the CAS, and its part in a recovery. QRM-13, QRM-21, QRM-23 */

#include "daemons/replica/join.h"

struct witness {
    json_t *capsule;                  /* may be NULL */
    char resolved[HTTPS_MEMBERS_MAX]; /* addresses that were looked up while that was possible */
};

/* Keeps the capsule and the addresses of an answer of the CAS. */
void witness_hear(struct witness *w, struct join *j, const json_t *answer);
/* The state version of the capsule; 0: there is none. */
uint64_t witness_version(const struct witness *w);
/* Somebody is at an address of the CAS and does not serve: it may be a recovery. `cluster` is the
 * newest configuration that this node has ever reported. Blocking. */
void witness_testify(const struct witness *w, struct join *j, const struct cluster *cluster);

#endif
