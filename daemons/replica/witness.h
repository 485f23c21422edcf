// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_WITNESS_H
#define DAEMONS_REPLICA_WITNESS_H

/* What a node keeps for the CAS, and its part in a recovery. QRM-13, QRM-21, QRM-23, QRM-27 */

#include "daemons/replica/join.h"
#include "trusted/https/capsule_files.h"

struct witness {
    json_t *capsule, *token; /* may be NULL */
    uint64_t epoch;          /* of the CAS's last answer */
    struct capsule_files files;
    bool has_files, has_failed;
    char resolved[HTTPS_MEMBERS_MAX]; /* addresses that were looked up while that was possible */
};

/* While files can still be opened. */
void witness_open(struct witness *w, const struct join *j);
void witness_close(struct witness *w);
/* Keeps the capsule and the addresses of an answer of the CAS, whose mark `j` has already. */
void witness_hear(struct witness *w, struct join *j, const json_t *answer);
/* The state version of the capsule; 0: there is none. */
uint64_t witness_version(const struct witness *w);
/* Whether our disk has the CAS's state as of its last answer. */
bool witness_has_stored(const struct witness *w, const struct join *j);
/* QRM-27: the capsule on the disk is older than this epoch, which must not be reported yet. */
bool witness_is_behind(const struct witness *w, uint64_t epoch);
/* Somebody is at an address of the CAS and does not serve: it may be a recovery. `cluster` is the
 * newest configuration that this node has ever reported. Blocking. */
void witness_testify(struct witness *w, struct join *j, const struct cluster *cluster);

#endif
