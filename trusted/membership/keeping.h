// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_MEMBERSHIP_KEEPING_H
#define TRUSTED_MEMBERSHIP_KEEPING_H

/*
 * What the keeper of a register decides: what reports of members mean to it. Pure: the CAS and the
 * simulator run the same decisions.
 *
 * One turn of a keeper: keeping_hear for what members say, register_on_lost for processes that
 * ended; then, as long as keeping_advance moves: store the register, and hand out register_latest.
 * Nothing is handed out or started that was not stored (MEM-3).
 */

#include "trusted/membership/register.h"

/* What a member says of itself. */
struct keeping_report {
    uint32_t incarnation;
    uint64_t epoch;     /* of the configuration that it was told */
    uint64_t installed; /* the greatest that all its shards work under */
    uint64_t copied;    /* groups (bits): in `epoch`, from a majority, in all shards */
};

void keeping_hear(struct config_register *r, const struct keeping_report *m);

/* The next step, if there is one. Without `restarts` nothing moves while a member is lost: a person
 * is to look first. */
bool keeping_advance(struct config_register *r, bool restarts);
bool keeping_waits_for_a_person(const struct config_register *r, bool restarts);

/* Place of an incarnation in what is handed out; -1: it has left, and its process is to end. */
int keeping_place(const struct cluster *latest, uint32_t incarnation);

#endif
