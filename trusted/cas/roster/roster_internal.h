// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_ROSTER_ROSTER_INTERNAL_H
#define TRUSTED_CAS_ROSTER_ROSTER_INTERNAL_H

#include "trusted/attest/attest_record.h"
#include "trusted/cas/cas_internal.h"

enum { ROSTER_REVIEW_S = 5 };

struct roster_id {
    char text[48];
};

/* ---- roster_rows.c ---- */

struct roster_id roster_process_id(enum cas_role_kind role, const char *key);
struct roster_id roster_replica_id(uint32_t node);
enum cas_role_kind roster_role(const json_t *row);
/* These change memory ahead of the commit, because a CAS whose commit fails ends. NULL removes. */
void roster_put_process(struct cas *c, const char *id, json_t *row, struct cas_batch *b);
void roster_put_program(struct cas *c, const char *id, json_t *row, struct cas_batch *b);
/* Whether the row of its node describes this member. */
bool roster_has_row(const struct cas *c, const struct cluster_member *m);
/* Adds the program of a replica that a CAS of an earlier release has admitted. */
void roster_add_missing_holder(struct cas *c, const struct cluster_member *m, struct cas_batch *b);
/* Whether the node, seat, gateway or LAS of this row is still part of the cluster. */
bool roster_is_listed(const struct cas *c, const json_t *process);
/* Whether the replica of this row is a member of the present or the next configuration. */
bool roster_is_member(const struct cas *c, const json_t *replica);
/* Whether some process that is part of the cluster runs the program with this id. */
bool roster_is_in_use(const struct cas *c, const char *program);

/* The part of a record that describes the machine: its own, or that of its LAS. */
json_t *roster_platform(const json_t *row);

/* ---- older/roster_old_rows.c ---- */

void roster_add_earlier_replica(struct cas *c, const struct cluster_member *m, struct cas_batch *b);
/* False: the answer is given. */
bool roster_add_missing_holders(struct cas_turn *t);

/* ---- roster_holders.c ---- */

/* The keys that outlive a process. */
enum roster_key {
    ROSTER_KEY_ROOT,
    ROSTER_KEY_CA,
    ROSTER_KEY_JOURNALS,
    ROSTER_KEY_MARKS,
    ROSTER_KEY_CERTIFICATES, /* of a replica, a gateway or a backup program */
    ROSTER_KEYS_N,
};

/* These take the id and the row of a program. */
bool roster_has_access(const struct cas *c, const char *id, const json_t *program);
/* The keys in use that it has held, as bits. */
unsigned roster_keys_held(const struct cas *c, const char *id, const json_t *program);
/* Notes which keys were in use when a replica or a member of the CAS lost its access. Returns
 * whether the row has changed. */
bool roster_note_departure(const struct cas *c, const char *id, json_t *program);
/* Notes how long the certificates of a replica's program can last. Returns whether the row has
 * changed. */
bool roster_follow_certificates(const struct cas *c, const char *id, json_t *program);
/* The step of CAS-41 that retires every CA which exists now, including a prepared one. */
uint64_t roster_end_of_present_cas(const struct cas *c);

/* ---- roster_statements.c ---- */

/* The newest statements for a record's machine family. Missing ones have no root. */
struct roster_statements {
    struct attest_statements present, early;
};
/* *ret is borrowed until the next call. */
void roster_find_statements(struct cas *c, const json_t *record, struct roster_statements *ret);

/* ---- roster_review.c ---- */

/* Brings the findings up to date. False: memory ran out, and they may be incomplete. */
bool roster_review(struct cas *c);
/* Why the policy refuses the program of this row, or NULL. */
const char *roster_refusal(const struct cas *c, const char *id);
/* The finding if the role's ordinary rules refuse the firmware of this row, and otherwise NULL. */
const json_t *roster_refused_firmware(const struct cas *c, const char *id);
/* Why they refuse either its program or its firmware, or NULL. */
const char *roster_any_refusal(const struct cas *c, const char *id);

#endif
