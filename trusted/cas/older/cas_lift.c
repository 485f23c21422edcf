// SPDX-License-Identifier: Apache-2.0
/*
 * Opens a state that a release before 0.8 has stored, by lifting it to the oldest level at which a
 * cluster may run (LVL-9). The level otherwise rises only in a healthy cluster, so the nodes would
 * return from their disks at the old level. The archives in tests/e2e/stored test this file.
 */
#include "trusted/cas/cas_internal.h"

#include <stdlib.h>

enum presence { MEMBERS_GONE, MEMBERS_UNKNOWN, MEMBERS_RUN };

/* We admit nobody below the floor, so whoever has a claim has joined a CAS of an older release. One
 * that was heard counts until we restart: if it falls silent, it may only be cut off. */
static enum presence find_members(const struct cas *c)
{
    enum presence found = MEMBERS_GONE;

    for (const struct cas_claim *m = c->claim; m < c->claim + c->claims_n; m++) {
        if (register_is_lost(&c->reg, m->incarnation)) {
            continue;
        }
        if (m->seen_s != 0) {
            return MEMBERS_RUN;
        }
        if (!cas_is_quiet(c, m)) {
            found = MEMBERS_UNKNOWN;
        }
    }
    return found;
}

/* One commit, so a power cut leaves the old state or the lifted one. */
static bool commit_lift(struct cas_turn *t)
{
    struct cas *c = t->c;
    struct config_register next = c->reg;
    char *yaml = nullptr, *signature = nullptr;
    struct explain why = {0};
    struct cas_batch b;

    register_lift(&next, c->self.floor_level);
    cas_batch_start(c, &b);
    b.failed = cas_sign_cluster(&c->ca, register_latest(&next), &yaml, &signature, &why) != OK;
    if (!b.failed) {
        cas_put_register(&b, &next);
        cas_put_epoch(&b, yaml, signature);
        cas_batch_audit(&b, t->r->now_s, "level", "cas",
                        "level %u follows level %u, at which the cluster had stopped",
                        c->self.floor_level, c->cluster.level);
    }
    if (!cas_commit(t, &b)) {
        free(yaml);
        free(signature);
        return false;
    }
    c->reg = next;
    c->cluster = *register_latest(&next);
    free(c->cluster_text);
    free(c->cluster_signature);
    c->cluster_text = yaml;
    c->cluster_signature = signature;
    return true;
}

bool cas_lift(struct cas_turn *t)
{
    const bool is_member = (t->has_name || t->is_late) && t->name.role == ROLE_REPLICA;

    if (t->c->cluster.level >= t->c->self.floor_level) {
        return true;
    }
    switch (find_members(t->c)) {
    case MEMBERS_GONE:
        return commit_lift(t);
    case MEMBERS_UNKNOWN:
        cas_refuse(t, 503, "WAIT",
                   "an earlier release has stored this state; the CAS opens it in a few seconds, "
                   "if none of its nodes still runs");
        return false;
    case MEMBERS_RUN:
        /* With 503 the old nodes keep serving, as they do while their CAS is away. */
        cas_refuse(t, is_member ? 503 : 409, "LEVEL",
                   LEVEL_FLOOR_REFUSAL ". Nothing was changed, so start its former CAS again");
        return false;
    }
    return false;
}
