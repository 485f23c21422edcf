// SPDX-License-Identifier: Apache-2.0
/* Which members are heard, reach each other, and hold their keys. */
#include "trusted/cas/cas_internal.h"

#include "os/json_field.h"

#include <string.h>

enum { AWAY_S = 10 }; /* MEM-13 */

struct reach cas_reach(struct cas *c)
{
    struct reach r = {0};

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cas_claim *claim = cas_find_claim(c, c->cluster.members[i].incarnation);

        if (claim != NULL && claim->installed != 0 && !claim->leaves && !cas_is_quiet(c, claim) &&
            !register_is_lost(&c->reg, claim->incarnation)) {
            r.live |= UINT32_C(1) << i;
            if (claim->installed == c->cluster.epoch) {
                uint64_t lacking = cas_troubles_lacking(c, i);

                r.misses[i] = claim->misses;
                for (uint32_t g = 0; g < c->cluster.groups_n; g++) {
                    r.lacks[g] |= (uint32_t)(lacking >> g & 1) << i;
                }
            }
        }
    }
    return r;
}

bool cas_is_reached(struct cas *c, const struct cluster_member *m)
{
    const uint32_t place = (uint32_t)(m - c->cluster.members);
    const struct reach r = cas_reach(c);

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cas_claim *claim = cas_find_claim(c, c->cluster.members[i].incarnation);

        if (i != place && (r.live >> i & 1) != 0 && claim != NULL && claim->reports_misses &&
            claim->installed == c->cluster.epoch && (r.misses[i] >> place & 1) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_nearly_full(const json_t *store, const char *used, const char *limit)
{
    return field_unsigned(store, limit) != 0 &&
           field_unsigned(store, used) >= field_unsigned(store, limit) / 5 * 4;
}

/* MEM-36: tombstones pile up (COL-4) at a member that is short of memory or disk space. */
static bool needs_collection(const json_t *report)
{
    enum { BACKLOG_MIN = 1024, BACKLOG_SHARE = 16 };
    const json_t *store = json_object_get(report, "store");

    if (field_unsigned(store, "tombstones") <=
        BACKLOG_MIN + field_unsigned(store, "keys") / BACKLOG_SHARE) {
        return false;
    }
    return is_nearly_full(store, "host_used", "host_limit") ||
           is_nearly_full(store, "enclave_used", "enclave_limit") ||
           field_is(report, "disk_state", "nearly_full") || field_is(report, "disk_state", "full");
}

void cas_hear_keys(struct cas_claim *claim, const json_t *report)
{
    const json_t *store = json_object_get(report, "store");

    claim->reports_keys = json_is_integer(json_object_get(store, "keys_lost"));
    claim->keys_lost = field_unsigned(store, "keys_lost");
    claim->copied_keys = field_unsigned(store, "copied_keys");
    claim->needs_collection = needs_collection(report);
    claim->is_held_up =
        healing_is_held_up(field_unsigned(store, "keys"), field_unsigned(store, "tombstones"),
                           field_unsigned(store, "host_used"), field_unsigned(store, "host_limit"));
}

static struct healing_reports gather(struct cas *c, uint32_t live)
{
    struct healing_reports h = {0};

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cas_claim *claim = cas_find_claim(c, c->cluster.members[i].incarnation);
        uint32_t bit = UINT32_C(1) << i;

        if (claim == NULL) {
            continue;
        }
        h.is_leaving |= claim->leaves;
        h.silent |=
            c->clock.steady_s > cas_later(claim->seen_s, c->clock.first_s) + AWAY_S ? bit : 0;
        if ((live & bit) != 0 && claim->reports_keys) {
            *(claim->keys_lost == 0 ? &h.sound : &h.damaged) |= bit;
            h.is_held_up |= claim->is_held_up;
        }
    }
    return h;
}

uint32_t cas_damaged(struct cas *c)
{
    return gather(c, cas_reach(c).live).damaged;
}

void cas_watch(struct cas *c)
{
    const struct reach r = cas_reach(c);
    bool serves = condition_of(&c->cluster, &r) <= CONDITION_DEGRADED;
    const struct healing_reports reports = gather(c, r.live);
    struct cas_watch next[CLUSTER_MAX] = {{0}};

    if (serves) {
        cas_clock_note_reached(&c->clock);
    }
    c->to_replace = healing_choose(&c->healing, &c->reg, &reports, c->clock.steady_s);
    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        next[i] = (struct cas_watch){c->cluster.members[i].incarnation, c->clock.steady_s};
        for (uint32_t k = 0; serves && k < CLUSTER_MAX; k++) {
            if (c->watch[k].incarnation == next[i].incarnation) {
                next[i] = c->watch[k];
            }
        }
    }
    memcpy(c->watch, next, sizeof(next));
}
