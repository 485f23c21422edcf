// SPDX-License-Identifier: Apache-2.0
/* Completes the roster of a state whose replicas an earlier release has admitted. */
#include "trusted/cas/roster/roster_internal.h"

/* A CAS before release 0.6 has kept only the hash of a replica's program. */
void roster_add_earlier_replica(struct cas *c, const struct cluster_member *m, struct cas_batch *b)
{
    const struct attest_policy *rules = &c->policy->role[CAS_ROLE_REPLICA].evidence;
    const struct cas_claim *claim = cas_find_claim(c, m->incarnation);
    enum attest_kind kind;

    if (claim != NULL && claim->program[0] != '\0' && !roster_has_row(c, m) &&
        attest_kind_parse(claim->tee.name, &kind) &&
        attest_section_names(&rules->section[kind], "mrenclave")) {
        json_t *record = cas_roster_hash_record(kind, false, claim->program);

        cas_roster_add_replica(c, m, record, b);
        json_decref(record);
    }
}

/* All of them, because this request may be the join that replaces one of the rows. */
bool roster_add_missing_holders(struct cas_turn *t)
{
    for (uint32_t i = 0; i < t->c->cluster.members_n; i++) {
        struct cas_batch b;

        cas_batch_start(t->c, &b);
        roster_add_missing_holder(t->c, &t->c->cluster.members[i], &b);
        if (b.n != 0 && !cas_commit(t, &b)) {
            return false;
        }
    }
    return true;
}
