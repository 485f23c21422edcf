// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_RECOVERY_CAS_MISSED_H
#define TRUSTED_CAS_RECOVERY_CAS_MISSED_H

/* Rollback detection by disks: the disk of a node or of another member names an acknowledged state
 * that the history of this CAS lacks. QRM-17 */

#include "trusted/cas/store/cas_store.h"

struct cas_missed {
    uint64_t version; /* the newest such state that the audit log names; 0: none */
    uint64_t policy;  /* the version of the policy at that time */
    /* Not stored: one that the audit log does not name yet. */
    uint64_t shown;
    bool is_of_former_line;
    char who[128];
};

struct cas;
struct cas_turn;

/* A state is named by {"state_version", "state_mark"}. NULL: no memory. */
json_t *cas_state_json(const struct cas_store *s);
enum cas_seen cas_state_seen(const struct cas *c, const json_t *state);

/* True: `state` is missed, and the audit log does not say so yet. It may be NULL. */
bool cas_missed_hear(struct cas *c, const json_t *state, const char *who);
/* Before any request is handled. False: the answer is given. */
bool cas_missed_check(struct cas_turn *t);
void cas_missed_explain(const struct cas *c, struct explain *ret);
void cas_missed_describe(const struct cas *c, json_t *to);

#endif
