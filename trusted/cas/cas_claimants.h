// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_CAS_CLAIMANTS_H
#define TRUSTED_CAS_CAS_CLAIMANTS_H

/*
 * A claimant has a machine's key, and asks for a node whose member may still run. It is either that
 * machine after a move or a reboot, or a copy of it. Only a copy is heard at the same time as the
 * member. None of this is stored. CAS-93
 */

#include "trusted/membership/register.h"

#include <jansson.h>

struct cas_claimant {
    char address[HOST_MAX_LEN + 1];
    uint32_t run;             /* drawn by its supervisor */
    bool runs;                /* It says that it has a replica. */
    uint64_t first_s, last_s; /* by clock.steady_s; 0: there is none */
};

struct cas_claimants {
    struct cas_claimant waiting, copy;
    uint64_t holder_s; /* when a machine with a replica last enrolled at the member's address */
};

struct cas;

/* Notes that its enrolment has to wait. Returns for how many seconds it has waited. */
uint64_t cas_claimants_wait(struct cas *c, uint32_t node, const struct cas_claimant *who);
/* After cas_claimants_wait: whether it has been proved to be a copy. */
bool cas_claimants_is_copy(struct cas *c, uint32_t node, const struct cas_claimant *who);
void cas_claimants_note_copy(struct cas *c, uint32_t node, const struct cas_claimant *who);
/* Its enrolment has succeeded. */
void cas_claimants_admit(struct cas *c, uint32_t node, const struct cas_claimant *who);
/* The member of the CAS in this seat answers, and somebody else has claimed its seat. */
void cas_claimants_note_seat(struct cas *c, int place);
/* Adds "claimants", unless there is none. */
void cas_claimants_describe(struct cas *c, json_t *to);

#endif
