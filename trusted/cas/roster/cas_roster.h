// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_ROSTER_CAS_ROSTER_H
#define TRUSTED_CAS_ROSTER_CAS_ROSTER_H

/*
 * The roster keeps the evidence of every admitted process, judges it again when the policy or the
 * vendor's statements change, and expels programs that the policy no longer accepts. It also knows
 * which keys each program has held on each platform, and whether those have been replaced since.
 * docs/internals/protocol/roster.md has the rules and the rows.
 */

#include "trusted/cas/cas.h"

struct cas_turn;
struct cas_batch;

/* Each object may be NULL. */
struct cas_roster {
    json_t *processes, *programs;      /* the stored rows, by id */
    json_t *findings;                  /* by the id of a row; a row that meets all rules has none */
    uint64_t judged_s;                 /* clock.steady_s; 0: the rows have changed since */
    uint64_t judged_policy, policy_s;  /* its version, and when this process first judged by it */
    uint64_t reports_from_s, report_s; /* Replicas have reported without a gap between these. */
    /* These outlive a reload of the state. */
    json_t *statements; /* verified ones of the vendor, by their source */
    json_t *own;        /* the record of this process */
    uint64_t own_tried_s;
};

/* roster_rows.c. Returns false if memory runs out. */
bool cas_roster_read(struct cas_roster *r, const char *table, const char *id, json_t *row);
void cas_roster_inherit(struct cas_roster *next, const struct cas_roster *previous);
void cas_roster_free(struct cas_roster *r);
/* The record of a process of which only the program's hash is known, as from a LAS. */
json_t *cas_roster_hash_record(enum attest_kind kind, bool is_debug, const char *program);
/* Adds the record of the LAS that has vouched for it, which says on which firmware it runs.
 * Returns false if memory runs out. */
bool cas_roster_add_platform(const struct cas *c, const char *las, json_t *record);

/* These put the process into the batch. `key` is a seat, the id of a gateway or a LAS's name. */
void cas_roster_add(struct cas *c, enum cas_role_kind role, const char *key, const char *address,
                    json_t *record, struct cas_batch *b);
void cas_roster_add_replica(struct cas *c, const struct cluster_member *m, json_t *record,
                            struct cas_batch *b);
/* ROS-8: call it before a replica gets a certificate. Returns false if it has sent an error. */
bool cas_roster_note_certificate(struct cas_turn *t, uint32_t node);
/* Whether this seat was removed because of its program. It may return with other evidence. */
bool cas_roster_has_expelled(const struct cas *c, const struct cas_id *seat);
/* ROS-7: whether this gateway's certificates have been ended, so that it needs new evidence. */
bool cas_roster_has_expelled_gateway(const struct cas *c, const char *id);
/* ROS-2: the record of this process if the state lacks it, and otherwise NULL. It is borrowed. */
json_t *cas_roster_own_update(struct cas *c, uint64_t now_s);

/* roster_statements.c: keeps the statements that a prover has shown, if they are the newest. */
void cas_roster_hear_statements(struct cas *c, const struct attest_input *in,
                                const struct attest_verdict *v);

/* roster_review.c: why the policy no longer accepts the program of this process, or NULL. */
const char *cas_roster_refusal(struct cas *c, enum cas_role_kind role, const char *key);

/* roster_expel.c: runs before each request. False: a commit has failed, and the answer is given. */
bool cas_roster_enforce(struct cas_turn *t);

/* roster_describe.c. The keys are in docs/reference/cas-api.md. These return -1 on failure. */
int cas_roster_describe(struct cas *c, json_t *health);
int cas_roster_describe_process(struct cas *c, enum cas_role_kind role, const char *key,
                                json_t *member);

/* roster_machines.c: ROS-11. Returns -1 on failure. */
int cas_roster_describe_machines(const struct cas *c, json_t *health);
/* ROS-12: the processor of each process. It adds nothing on failure. */
void cas_roster_describe_processors(const struct cas *c, json_t *health);

#ifdef AVOCADO_PLANTS
/* For tests/cas/test_cas_roster.c: each breaks one rule. */
extern enum roster_plant {
    ROSTER_PLANT_NONE,
    ROSTER_PLANT_COUNTS_UNFIT,  /* replicas that are to be expelled count as holders of the data */
    ROSTER_PLANT_COUNTS_SILENT, /* so do those that have not reported since the policy changed */
    ROSTER_PLANTS_N,
} roster_plant;
#define ROSTER_PLANTED(p) (roster_plant == (p))
#else
#define ROSTER_PLANTED(p) false
#endif

#endif
