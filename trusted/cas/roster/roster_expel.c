// SPDX-License-Identifier: Apache-2.0
/* Takes the access away from programs that the policy no longer accepts. ROS-5 to ROS-8 */
#include "trusted/cas/roster/roster_internal.h"

#include "common/check.h"

enum {
    GATEWAY_SILENT_S = 30, /* after which one on refused firmware loses its certificates */
    REPORT_GAP_S = 10,     /* Without a replica's request for so long, the CAS may be cut off. */
    RATINGS_PER_COMMIT = 32,
};

static bool is_majority(uint32_t part, uint32_t of)
{
    return 2 * __builtin_popcount(part) > __builtin_popcount(of);
}

/* ---- replicas, ROS-5 ---- */

static uint32_t unfit_replicas(const struct cas *c)
{
    uint32_t places = 0;

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cluster_member *m = &c->cluster.members[i];
        const struct roster_id id = roster_replica_id(m->node);

        if (roster_refusal(c, id.text) != NULL && roster_has_row(c, m) &&
            !register_is_lost(&c->reg, m->incarnation)) {
            places |= UINT32_C(1) << i;
        }
    }
    return places;
}

/* The accepted replicas that hold all of their keys and reach each other. Only a report from after
 * the change of the policy counts, because the owner may have stopped a node just before. */
static uint32_t sound_replicas(struct cas *c, uint32_t unfit)
{
    const struct reach reach = cas_reach(c);
    uint32_t candidates = reach.live & ~cas_damaged(c), sound = 0;

    if (!ROSTER_PLANTED(ROSTER_PLANT_COUNTS_UNFIT)) {
        candidates &= ~unfit;
    }
    for (uint32_t g = 0; g < c->cluster.groups_n; g++) {
        candidates &= ~reach.lacks[g];
    }
    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cas_claim *claim = cas_find_claim(c, c->cluster.members[i].incarnation);

        if (claim != NULL && (reach.misses[i] & candidates) == 0 &&
            (claim->seen_s > c->roster.policy_s || ROSTER_PLANTED(ROSTER_PLANT_COUNTS_SILENT))) {
            sound |= UINT32_C(1) << i;
        }
    }
    return sound & candidates;
}

/* The places without which some group would lack a majority of sound voters. */
static uint32_t needed_replicas(struct cas *c, uint32_t unfit)
{
    const uint32_t sound = sound_replicas(c, unfit);
    uint32_t needed = 0;

    if (c->reg.phase != REGISTER_ACTIVE || c->cluster.returning.heirs != 0) {
        return UINT32_MAX;
    }
    for (uint32_t g = 0; g < c->cluster.groups_n; g++) {
        const uint32_t voters = c->cluster.groups[g].voters;

        if (register_health(&c->reg) != REGISTER_HEALTH_WHOLE ||
            !is_majority(voters & sound, voters)) {
            needed |= voters;
        }
    }
    return needed;
}

static bool expel_replicas(struct cas_turn *t)
{
    struct cas *c = t->c;
    const uint32_t unfit = unfit_replicas(c);
    const uint32_t expelled = unfit == 0 ? 0 : unfit & ~needed_replicas(c, unfit);
    struct config_register next;
    struct cas_batch b;

    if (expelled == 0) {
        return true;
    }
    next = c->reg;
    cas_batch_start(c, &b);
    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cluster_member *m = &c->cluster.members[i];

        if ((expelled >> i & 1) != 0) {
            register_on_lost(&next, m->incarnation);
            cas_batch_audit(&b, t->r->now_s, "expel", "cas",
                            "node %u, incarnation %u: the policy no longer accepts its program",
                            m->node, m->incarnation);
        }
    }
    CHECK(register_moves(&next).lost == register_moves(&c->reg).lost ||
          ROSTER_PLANTED(ROSTER_PLANT_COUNTS_UNFIT));
    return cas_register_commit(t, &next, &b);
}

/* ---- members of the CAS, ROS-6 ---- */

static bool expel_seats(struct cas_turn *t)
{
    struct cas *c = t->c;
    const uint32_t counted = cas_seats_counted(&c->seats);
    uint32_t unfit = 0, sound = 0;
    struct cas_batch b;

    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        const struct cas_seat *seat = &c->seats.at[i];
        const struct roster_id id = roster_process_id(CAS_ROLE_CAS, seat->id.hex);

        if (!seat->leaves && roster_refusal(c, id.text) != NULL) {
            unfit |= 1U << i;
        } else if (!seat->leaves && cas_seat_is_live(c, i)) {
            sound |= 1U << i;
        }
    }
    if (!is_majority(sound, counted)) {
        unfit &= ~counted;
    }
    if (unfit == 0) {
        return true;
    }
    cas_batch_start(c, &b);
    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        struct cas_seat *seat = &c->seats.at[i];
        const struct roster_id id = roster_process_id(CAS_ROLE_CAS, seat->id.hex);
        json_t *row = json_object_get(c->roster.processes, id.text);

        if ((unfit >> i & 1) != 0) {
            seat->leaves = true;
            b.failed |= json_object_set_new(row, "expelled", json_true()) != 0;
            roster_put_process(c, id.text, row, &b);
            cas_batch_audit(&b, t->r->now_s, "expel", "cas",
                            "the CAS at %s: the policy no longer accepts its program",
                            seat->address);
        }
    }
    cas_seats_put(&b, &c->seats);
    return cas_commit(t, &b);
}

/* ---- gateways and backup programs, ROS-7 ---- */

/* A backup's certificate outlasts its run. Those that were issued later stay valid. */
static bool revoke_backups(struct cas *c, const json_t *program, struct cas_batch *b)
{
    struct cas_record client = cas_record_of(c, CAS_BACKUP_CLIENT);

    client.since = cas_later(client.since, field_unsigned(program, "acl") + 1);
    client.revoked_until_s = cas_later(client.revoked_until_s, field_unsigned(program, "until"));
    if (!cas_record_stage(c, &client, b)) {
        return false;
    }
    cas_acl_advance(c, c->clients.is_paused, CAS_ACL_WIDENS, b); /* Gateways do not serve it. */
    cas_record_keep(c, &client);
    return true;
}

static bool replicas_refuse_gateways_before(const struct cas *c, uint64_t acl_version)
{
    for (const struct cas_claim *m = c->claim; m < c->claim + c->claims_n; m++) {
        if (!register_is_lost(&c->reg, m->incarnation) &&
            m->gateways.floor.certificate < acl_version) {
            return false;
        }
    }
    return c->clients.floor.certificate >= acl_version;
}

static void hear_replica(const struct cas_turn *t)
{
    struct cas_roster *r = &t->c->roster;
    const uint64_t now_s = t->c->clock.steady_s;

    if (r->report_s == 0 || now_s > r->report_s + REPORT_GAP_S) {
        r->reports_from_s = now_s;
    }
    if (t->has_name && t->name.role == ROLE_REPLICA) {
        r->report_s = now_s;
    }
}

/* Whether no gateway with this program is heard. Silence counts only while replicas are heard. */
static bool are_gateways_silent(const struct cas *c, const char *program)
{
    const char *id;
    json_t *row;

    json_object_foreach(c->roster.processes, id, row)
    {
        const json_t *listed = json_object_get(c->gateways, field_text(row, "key"));
        const uint64_t heard_s =
            cas_later(field_unsigned(listed, "heard"), c->roster.reports_from_s);

        if (listed != NULL && field_is(row, "program", program) &&
            c->clock.steady_s < heard_s + GATEWAY_SILENT_S) {
            return false;
        }
    }
    return true;
}

/* A demotion hits all machines at once, so a gateway on refused firmware may go on serving. But one
 * that has gone silent may only be hiding, and its certificates would last for weeks. */
static bool follow_gateway(struct cas_turn *t, const char *id, json_t *row, struct cas_batch *b)
{
    struct cas *c = t->c;
    const char *refusal = roster_any_refusal(c, id);
    json_t *out = json_object_get(row, "out");

    if (refusal == NULL) {
        return json_object_del(row, "out") == 0;
    }
    if (out != NULL) {
        return !field_flag(out, "confirmed") &&
               replicas_refuse_gateways_before(c, field_unsigned(out, "acl")) &&
               json_object_set_new(out, "confirmed", json_true()) == 0;
    }
    if (roster_refusal(c, id) == NULL &&
        (!roster_has_access(c, id, row) || !are_gateways_silent(c, id))) {
        return false;
    }
    cas_acl_expel_gateways(c, b);
    cas_batch_audit(b, t->r->now_s, "expel", "cas", "gateways, by %s", refusal);
    out = json_pack("{s:I,s:I}", "acl", (json_int_t)c->clients.wanted.certificate, "ca_ends",
                    (json_int_t)roster_end_of_present_cas(c));
    b->failed |= json_object_set_new(row, "out", out) != 0;
    return true;
}

/* The CAS cannot see whether a backup program still runs. The revocation is final. */
static bool follow_backup(struct cas *c, const char *id, json_t *row, struct cas_batch *b)
{
    if (roster_any_refusal(c, id) == NULL ||
        field_flag(roster_refused_firmware(c, id), "emergency") || !roster_has_access(c, id, row) ||
        !revoke_backups(c, row, b)) {
        return false;
    }
    b->failed |= json_object_set_new(row, "out", json_object()) != 0;
    return true;
}

/* Takes the program's row one step further. Returns whether it has changed. */
static bool follow_program(struct cas_turn *t, const char *id, json_t *row, struct cas_batch *b)
{
    if (roster_role(row) == CAS_ROLE_GATEWAY) {
        return follow_gateway(t, id, row, b);
    }
    if (roster_role(row) == CAS_ROLE_BACKUP) {
        return follow_backup(t->c, id, row, b);
    }
    if (roster_role(row) == CAS_ROLE_REPLICA && roster_follow_certificates(t->c, id, row)) {
        (void)roster_note_departure(t->c, id, row);
        return true;
    }
    return roster_note_departure(t->c, id, row);
}

static bool follow_programs(struct cas_turn *t)
{
    const char *id;
    json_t *row;

    json_object_foreach(t->c->roster.programs, id, row)
    {
        struct cas_batch b;

        cas_batch_start(t->c, &b);
        if (follow_program(t, id, row, &b)) {
            roster_put_program(t->c, id, row, &b);
            if (!cas_commit(t, &b)) {
                return false;
            }
        } else {
            cas_batch_free(&b);
        }
    }
    return true;
}

/* ---- ratings, ROS-10 ---- */

/* The next leader may not get these statements from its host, and must not forget a demotion. */
static bool store_ratings(struct cas_turn *t)
{
    struct cas *c = t->c;
    struct cas_batch b;
    json_t *finding;
    const char *id;

    cas_batch_start(c, &b);
    json_object_foreach(c->roster.findings, id, finding)
    {
        json_t *rating = json_object_get(finding, "rating");
        json_t *process = json_object_get(c->roster.processes, id);
        json_t *row = process != NULL ? process : json_object_get(c->roster.programs, id);

        if (rating == NULL || row == NULL || b.n == RATINGS_PER_COMMIT) {
            continue;
        }
        b.failed |= json_object_set(row, "rating", rating) != 0;
        if (process != NULL) {
            roster_put_process(c, id, row, &b);
        } else {
            roster_put_program(c, id, row, &b);
        }
    }
    return b.n == 0 || cas_commit(t, &b);
}

/* ---- rows that no admission has written ---- */

static bool add_missing_row(struct cas_turn *t)
{
    struct cas *c = t->c;
    json_t *own = cas_roster_own_update(c, t->r->now_s);
    struct cas_batch b;

    cas_batch_start(c, &b);
    if (own != NULL) {
        cas_roster_add(c, CAS_ROLE_CAS, c->self.seat.hex, c->self.address, own, &b);
    }
    for (uint32_t i = 0; b.n == 0 && i < c->cluster.members_n; i++) {
        roster_add_earlier_replica(c, &c->cluster.members[i], &b);
    }
    return b.n == 0 || cas_commit(t, &b);
}

bool cas_roster_enforce(struct cas_turn *t)
{
    hear_replica(t);
    if (!add_missing_row(t) || !roster_add_missing_holders(t)) {
        return false;
    }
    if (!roster_review(t->c)) { /* Incomplete findings would count unfit members as sound. */
        return true;
    }
    return store_ratings(t) && follow_programs(t) && expel_seats(t) && expel_replicas(t);
}
