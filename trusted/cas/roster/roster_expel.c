// SPDX-License-Identifier: Apache-2.0
/* Takes the access away from programs that the policy no longer accepts. ROS-5 to ROS-8 */
#include "trusted/cas/roster/roster_internal.h"

#include "common/check.h"

enum { ROTATION_STEPS = 3 /* of a CA: add, switch, retire */ };

static bool is_majority(uint32_t part, uint32_t of)
{
    return 2 * __builtin_popcount(part) > __builtin_popcount(of);
}

/* ---- replicas, ROS-5 ---- */

static bool has_row(const struct cas *c, const struct cluster_member *m)
{
    const struct roster_id id = roster_replica_id(m->node);

    return cas_number(json_object_get(c->roster.processes, id.text), "incarnation") ==
           m->incarnation;
}

static uint32_t unfit_replicas(const struct cas *c)
{
    uint32_t places = 0;

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cluster_member *m = &c->cluster.members[i];
        const struct roster_id id = roster_replica_id(m->node);

        if (roster_refusal(c, id.text) != NULL && has_row(c, m) &&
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

/* ---- gateways and keys, ROS-7 and ROS-8 ---- */

/* The step of CAS-41 that retires every CA which exists now, including a prepared one. */
static json_int_t end_of_present_cas(const struct cas *c)
{
    return (json_int_t)((c->ca_step.n + 2) / ROTATION_STEPS + 1) * ROTATION_STEPS;
}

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

/* Takes the program's row one step further. Returns whether it has changed. */
static bool follow_program(struct cas_turn *t, const char *id, json_t *row, struct cas_batch *b)
{
    struct cas *c = t->c;
    const json_int_t root = field_number(c->keys, "root_version");
    json_t *out = json_object_get(row, "out");

    if (roster_refusal(c, id) == NULL) {
        return json_object_del(row, "out") == 0;
    }
    if (out == NULL && roster_role(row) == CAS_ROLE_GATEWAY) {
        cas_acl_expel_gateways(c, b);
        cas_batch_audit(b, t->r->now_s, "expel", "cas", "gateways, by %s", roster_refusal(c, id));
        out = json_pack("{s:I,s:I}", "acl", (json_int_t)c->clients.wanted.certificate, "ca_ends",
                        end_of_present_cas(c));
        b->failed |= json_object_set_new(row, "out", out) != 0;
        return true;
    }
    if (roster_role(row) == CAS_ROLE_GATEWAY) {
        return !field_flag(out, "confirmed") &&
               replicas_refuse_gateways_before(c, field_unsigned(out, "acl")) &&
               json_object_set_new(out, "confirmed", json_true()) == 0;
    }
    if (roster_role(row) == CAS_ROLE_BACKUP) {
        if (out != NULL || !revoke_backups(c, row, b)) {
            return false;
        }
        b->failed |= json_object_set_new(row, "out", json_object()) != 0;
        return true;
    }
    if (out == NULL) {
        return !roster_is_in_use(c, id) &&
               json_object_set_new(row, "out", json_pack("{s:I}", "root", root)) == 0;
    }
    /* Until the root key is new, its former holder could also read the key of any new CA. */
    return json_object_get(out, "ca_ends") == NULL && field_number(out, "root") != root &&
           json_object_set_new(out, "ca_ends", json_integer(end_of_present_cas(c))) == 0;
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

/* ---- rows that no admission has written ---- */

/* A CAS before release 0.6 has kept only the hash of a replica's program. */
static void add_earlier_replica(struct cas *c, const struct cluster_member *m, struct cas_batch *b)
{
    const struct attest_policy *rules = &c->policy->role[CAS_ROLE_REPLICA].evidence;
    const struct cas_claim *claim = cas_find_claim(c, m->incarnation);
    enum attest_kind kind;

    if (claim != NULL && claim->program[0] != '\0' && !has_row(c, m) &&
        attest_kind_parse(claim->tee.name, &kind) &&
        attest_section_names(&rules->section[kind], "mrenclave")) {
        json_t *record = cas_roster_hash_record(kind, false, claim->program);

        cas_roster_add_replica(c, m, record, b);
        json_decref(record);
    }
}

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
        add_earlier_replica(c, &c->cluster.members[i], &b);
    }
    return b.n == 0 || cas_commit(t, &b);
}

bool cas_roster_enforce(struct cas_turn *t)
{
    if (t->c->cluster.level < LEVEL_0_6) {
        return true;
    }
    if (!add_missing_row(t)) {
        return false;
    }
    if (!roster_review(t->c)) { /* Incomplete findings would count unfit members as sound. */
        return true;
    }
    return follow_programs(t) && expel_seats(t) && expel_replicas(t);
}
