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
/* Whether the node, seat, gateway or LAS of this row is still part of the cluster. */
bool roster_is_listed(const struct cas *c, const json_t *process);
/* Whether some listed process runs the program with this id. */
bool roster_is_in_use(const struct cas *c, const char *program);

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

#endif
