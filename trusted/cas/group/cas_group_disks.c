// SPDX-License-Identifier: Apache-2.0
/* QRM-15 to QRM-17: in durable mode a group returns from a majority of its disks. */
#include "trusted/cas/group/cas_group_internal.h"

static const char acknowledged_note[] = "acknowledged";

bool group_is_durable(const struct cas_group *g)
{
    return g->c->policy != NULL && g->c->policy->is_durable;
}

/* ---- quorums, QRM-15 ---- */

enum cas_quorum group_quorum(const struct cas_group *g)
{
    uint64_t wait_ms = QUORUM_PLANTED(QUORUM_PLANT_DISKS_AT_ONCE) ? 0 : GROUP_DISKS_WAIT_MS;

    return group_is_durable(g) && g->majority_ms != 0 && g->now.ms >= g->majority_ms + wait_ms
               ? CAS_QUORUM_DISKS
               : CAS_QUORUM_PROCESSES;
}

void group_count_disks(struct cas_group *g, const struct cas_id yes[static CAS_SEATS_MAX],
                       bool is_final)
{
    if (!cas_seats_agree(&g->c->seats, yes, CAS_QUORUM_DISKS)) {
        g->majority_ms = is_final ? 0 : g->majority_ms;
    } else if (g->majority_ms == 0) {
        /* The members of that majority should not all campaign at the same moment. */
        g->majority_ms = g->now.ms + 1 + prng_below(&g->random, GROUP_SILENT_MS);
    }
}

/* ---- the newest state that is known to be acknowledged, QRM-17 ---- */

void group_load_acknowledged(struct cas_group *g)
{
    g->acknowledged = cas_store_read_note(g->c->store, acknowledged_note);
}

void group_note_acknowledged(struct cas_group *g, json_t *state)
{
    bool is_newer =
        field_unsigned(state, "state_version") > field_unsigned(g->acknowledged, "state_version");
    struct explain why;

    /* A note that our history lacks was reported before that history was replaced. */
    if (!group_is_durable(g) || g->c->broken || cas_state_seen(g->c, state) != CAS_SEEN_OURS ||
        (!is_newer && cas_state_seen(g->c, g->acknowledged) == CAS_SEEN_OURS)) {
        return;
    }
    json_decref(g->acknowledged);
    g->acknowledged = json_incref(state);
    (void)group_survives(g, cas_store_note(g->c->store, acknowledged_note, state, &why), &why);
}

bool group_has_missed(struct cas_group *g, const struct group_peer *p, const json_t *answer)
{
    uint64_t before = g->c->missed.shown;
    struct explain who, text;

    explain(&who, "the member at %s", group_address(g, (int)(p - g->peer)));
    if (QUORUM_PLANTED(QUORUM_PLANT_OVERWRITES) ||
        !cas_missed_hear(g->c, json_object_get(answer, "acknowledged"), who.text)) {
        return false;
    }
    if (g->c->missed.shown != before) {
        cas_missed_explain(g->c, &text);
        g->io.log(g->io.ctx, "warning", text.text);
    }
    return true;
}
