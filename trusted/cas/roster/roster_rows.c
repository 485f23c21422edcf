// SPDX-License-Identifier: Apache-2.0
/* Stores which program each admitted process runs, and on which platform. ROS-1, ROS-2 */
#include "trusted/cas/roster/roster_internal.h"

#include "common/decimal.h"
#include "trusted/collateral/collateral_keeper.h"
#include "trusted/membership/keeping.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    ID_BYTES = 12,
    SWEPT_MAX = 4,    /* rows that one admission removes: more than it adds */
    UNUSED_KEPT = 32, /* programs of each role that no process runs any more */
};

/* Ids of rows are not encrypted, and a seat is a secret. So an id has only a hash. */
static struct roster_id make_id(const char *table, enum cas_role_kind role, const char *text)
{
    char hex[2 * ID_BYTES + 1];
    uint8_t hash[SHA256_LEN];
    struct roster_id id;

    sha256(&(struct bytes){(const uint8_t *)text, strlen(text)}, 1, hash);
    (void)snprintf(id.text, sizeof(id.text), "%s/%s/%s", table, cas_role_name(role),
                   hex_encode(hash, ID_BYTES, hex));
    return id;
}

struct roster_id roster_process_id(enum cas_role_kind role, const char *key)
{
    return make_id("process", role, key);
}

struct roster_id roster_replica_id(uint32_t node)
{
    char key[16];

    (void)snprintf(key, sizeof(key), "%u", node);
    return roster_process_id(CAS_ROLE_REPLICA, key);
}

enum cas_role_kind roster_role(const json_t *row)
{
    enum cas_role_kind role = CAS_ROLE_LAS; /* No row of this role leads to an expulsion. */

    (void)cas_role_parse(field_text(row, "role"), &role);
    return role;
}

static json_t **table_of(struct cas_roster *r, const char *table)
{
    return strcmp(table, "process") == 0 ? &r->processes : &r->programs;
}

bool cas_roster_read(struct cas_roster *r, const char *table, const char *id, json_t *row)
{
    json_t **rows = table_of(r, table);

    if (*rows == NULL) {
        *rows = json_object();
    }
    return json_object_set(*rows, id, row) == 0;
}

static void put(struct cas_roster *r, const char *table, const char *id, json_t *row,
                struct cas_batch *b)
{
    cas_batch_put(b, table, id, json_incref(row));
    if (row == NULL) {
        (void)json_object_del(*table_of(r, table), id);
    } else {
        b->failed |= !cas_roster_read(r, table, id, row);
    }
    r->judged_s = 0;
}

void roster_put_process(struct cas *c, const char *id, json_t *row, struct cas_batch *b)
{
    put(&c->roster, "process", id, row, b);
}

void roster_put_program(struct cas *c, const char *id, json_t *row, struct cas_batch *b)
{
    put(&c->roster, strncmp(id, "holder/", 7) == 0 ? "holder" : "program", id, row, b);
}

void cas_roster_inherit(struct cas_roster *next, const struct cas_roster *previous)
{
    next->statements = json_incref(previous->statements);
    next->own = json_incref(previous->own);
    next->own_tried_s = previous->own_tried_s;
}

void cas_roster_free(struct cas_roster *r)
{
    json_decref(r->processes);
    json_decref(r->programs);
    json_decref(r->findings);
    json_decref(r->statements);
    json_decref(r->own);
}

static bool has_las(const struct cas *c, const char *name)
{
    for (const struct cas_las *las = c->las; las < c->las + c->las_n; las++) {
        if (strcmp(las->name, name) == 0) {
            return las->until_s >= c->clock.time_s && !cas_is_revoked(c, name);
        }
    }
    return false;
}

bool roster_is_member(const struct cas *c, const json_t *replica)
{
    const uint32_t incarnation = cas_number(replica, "incarnation");

    return keeping_place(&c->reg.current, incarnation) >= 0 ||
           keeping_place(&c->cluster, incarnation) >= 0;
}

bool roster_is_listed(const struct cas *c, const json_t *process)
{
    const char *key = field_text(process, "key");
    const struct cas_id seat = cas_id_read(process, "key");

    switch (roster_role(process)) {
    case CAS_ROLE_REPLICA:
        return cas_find_member(&c->cluster, (json_int_t)decimal_after(key, "")) != NULL ||
               roster_is_member(c, process);
    case CAS_ROLE_CAS:
        return cas_seats_find(&c->seats, &seat) != CAS_NO_SEAT || cas_id_is(&seat, &c->self.seat);
    case CAS_ROLE_GATEWAY:
        return json_object_get(c->gateways, key) != NULL;
    case CAS_ROLE_LAS:
        return has_las(c, key);
    case CAS_ROLE_BACKUP:
    case CAS_ROLES_N:
        break;
    }
    return false;
}

bool roster_is_in_use(const struct cas *c, const char *program)
{
    const char *id;
    json_t *row;

    json_object_foreach(c->roster.processes, id, row)
    {
        if (field_is(row, "program", program) && roster_is_listed(c, row) &&
            (roster_role(row) != CAS_ROLE_REPLICA || roster_is_member(c, row))) {
            return true;
        }
    }
    return false;
}

/* The row of an expelled seat stays until another process has its address (ROS-6). */
static void sweep_processes(struct cas *c, const char *new_address, struct cas_batch *b)
{
    unsigned swept = 0;
    const char *id;
    json_t *row;
    void *next;

    json_object_foreach_safe(c->roster.processes, next, id, row)
    {
        const bool may_return =
            field_flag(row, "expelled") && !field_is(row, "address", new_address);

        if (swept < SWEPT_MAX && !may_return && !roster_is_listed(c, row)) {
            roster_put_process(c, id, NULL, b);
            swept++;
        }
    }
}

/* What is lost if the row is forgotten, from least to most. */
enum row_worth { HOLDS_NO_KEY, HOLDS_KEYS, HOLDS_KEYS_AND_IS_REFUSED };

static enum row_worth worth_of(const struct cas *c, const char *id, const json_t *program)
{
    if (roster_keys_held(c, id, program) == 0) {
        return HOLDS_NO_KEY;
    }
    return roster_any_refusal(c, id) == NULL ? HOLDS_KEYS : HOLDS_KEYS_AND_IS_REFUSED;
}

/* No number of accepted programs can push out a refused one whose keys are still in use. */
static void sweep_programs(struct cas *c, enum cas_role_kind role, struct cas_batch *b)
{
    enum row_worth least = HOLDS_KEYS_AND_IS_REFUSED;
    const char *id, *oldest = NULL;
    uint64_t oldest_s = UINT64_MAX;
    unsigned unused = 0;
    json_t *row;

    json_object_foreach(c->roster.programs, id, row)
    {
        enum row_worth worth;

        if (roster_role(row) != role || roster_is_in_use(c, id)) {
            continue;
        }
        unused++;
        worth = worth_of(c, id, row);
        if (worth < least || (worth == least && field_unsigned(row, "until") < oldest_s)) {
            least = worth;
            oldest_s = field_unsigned(row, "until");
            oldest = id;
        }
    }
    if (unused < UNUSED_KEPT || oldest == NULL) {
        return;
    }
    /* Nothing could expel a program that is forgotten, so its certificates must end now. */
    if (role == CAS_ROLE_GATEWAY && oldest_s >= c->clock.time_s) {
        cas_acl_expel_gateways(c, b);
    }
    roster_put_program(c, oldest, NULL, b);
}

/* ROS-8: keys outlive the process, so the program gets a row of its own. Those of replicas are in
 * another table. */
static void add_program(struct cas *c, json_t *process, struct cas_batch *b)
{
    const enum cas_role_kind role = roster_role(process);
    char *text = json_dumps(json_object_get(process, "record"), JSON_COMPACT | JSON_SORT_KEYS);
    const struct roster_id id =
        make_id(role == CAS_ROLE_REPLICA ? "holder" : "program", role, text == NULL ? "" : text);
    const json_t *before = json_object_get(c->roster.programs, id.text);
    json_t *rating = json_object_get(before, "rating"), *row;

    b->failed |= rating != NULL && json_object_set(process, "rating", rating) != 0;
    row = json_copy(process);
    if (role != CAS_ROLE_REPLICA) {
        (void)json_object_del(row, "key");
    }
    field_set_unsigned(row, "acl", c->clients.version);
    field_set_unsigned(row, "ca_ends", cas_ca_retiring_step(c));
    field_set_unsigned(row, "until",
                       cas_later(field_unsigned(before, "until"),
                                 cas_clock_dated(&c->clock) + c->policy->certificate_s));
    if (role == CAS_ROLE_REPLICA) {
        field_set_unsigned(
            row, "renews_for",
            cas_later(field_unsigned(before, "renews_for"), c->policy->certificate_s));
    }
    if (before == NULL) {
        sweep_programs(c, role, b);
    }
    b->failed |= text == NULL || row == NULL;
    b->failed |= json_object_set_new(process, "program", json_string(id.text)) != 0;
    roster_put_program(c, id.text, row, b);
    json_decref(row);
    free(text);
}

bool roster_has_row(const struct cas *c, const struct cluster_member *m)
{
    const struct roster_id id = roster_replica_id(m->node);

    return cas_number(json_object_get(c->roster.processes, id.text), "incarnation") ==
           m->incarnation;
}

void roster_add_missing_holder(struct cas *c, const struct cluster_member *m, struct cas_batch *b)
{
    const struct roster_id id = roster_replica_id(m->node);
    json_t *row = json_object_get(c->roster.processes, id.text);

    if (row != NULL && json_object_get(row, "program") == NULL && roster_is_member(c, row)) {
        add_program(c, row, b);
        roster_put_process(c, id.text, row, b);
    }
}

/* A renewal must not wait for a full disk, so its end is normally derived when the replica leaves.
 * That fails for a certificate that a clock dates ahead, because the clock may step back. */
bool cas_roster_note_certificate(struct cas_turn *t, uint32_t node)
{
    struct cas *c = t->c;
    const struct roster_id id = roster_replica_id(node);
    const char *program = field_text(json_object_get(c->roster.processes, id.text), "program");
    json_t *row = json_object_get(c->roster.programs, program);
    struct cas_batch b;

    if (row == NULL || cas_clock_dated(&c->clock) == c->clock.time_s) {
        return true;
    }
    field_set_unsigned(row, "until",
                       cas_later(field_unsigned(row, "until"),
                                 cas_clock_dated(&c->clock) + c->policy->certificate_s));
    cas_batch_start(c, &b);
    roster_put_program(c, program, row, &b);
    return cas_commit(t, &b);
}

static bool is_recorded(const struct cas *c, enum cas_role_kind role)
{
    return c->policy != NULL && c->policy->role[role].given;
}

/* Takes `row` over. */
static void add_process(struct cas *c, enum cas_role_kind role, json_t *row, struct cas_batch *b)
{
    b->failed |= json_object_set_new(row, "role", json_string(cas_role_name(role))) != 0;
    if (!b->failed && is_recorded(c, role)) {
        const struct roster_id id = roster_process_id(role, field_text(row, "key"));

        /* One batch must not both remove and write a row. */
        (void)json_object_del(c->roster.processes, id.text);
        sweep_processes(c, field_text(row, "address"), b);
        /* A LAS has only its own key, which the CAS refuses once the policy refuses the LAS. */
        if (role != CAS_ROLE_LAS) {
            add_program(c, row, b);
        }
        roster_put_process(c, id.text, row, b);
    }
    json_decref(row);
}

void cas_roster_add(struct cas *c, enum cas_role_kind role, const char *key, const char *address,
                    json_t *record, struct cas_batch *b)
{
    add_process(c, role,
                json_pack("{s:s,s:s,s:O}", "key", key, "address", address, "record", record), b);
}

void cas_roster_add_replica(struct cas *c, const struct cluster_member *m, json_t *record,
                            struct cas_batch *b)
{
    add_process(c, CAS_ROLE_REPLICA,
                json_pack("{s:o,s:s,s:I,s:O}", "key", json_sprintf("%u", m->node), "address",
                          m->address, "incarnation", (json_int_t)m->incarnation, "record", record),
                b);
}

json_t *cas_roster_hash_record(enum attest_kind kind, bool is_debug, const char *program)
{
    return json_pack("{s:b,s:s,s:b,s:{s:s}}", "hash_only", true, "kind", attest_kind_name(kind),
                     "debug", is_debug, "fields", "mrenclave", program);
}

static json_t *find(const struct cas *c, enum cas_role_kind role, const char *key)
{
    const struct roster_id id = roster_process_id(role, key);

    return json_object_get(c->roster.processes, id.text);
}

bool cas_roster_add_platform(const struct cas *c, const char *las, json_t *record)
{
    json_t *platform = json_object_get(find(c, CAS_ROLE_LAS, las), "record");

    return platform == NULL || json_object_set(record, "platform", platform) == 0;
}

json_t *roster_platform(const json_t *row)
{
    json_t *record = json_object_get(row, "record");

    return field_flag(record, "hash_only") ? json_object_get(record, "platform") : record;
}

bool cas_roster_has_expelled_gateway(const struct cas *c, const char *id)
{
    const char *program = field_text(find(c, CAS_ROLE_GATEWAY, id), "program");

    return json_object_get(json_object_get(c->roster.programs, program), "out") != NULL;
}

bool cas_roster_has_expelled(const struct cas *c, const struct cas_id *seat)
{
    return field_flag(find(c, CAS_ROLE_CAS, seat->hex), "expelled");
}

/* Returns NULL until the evidence can be verified, which for AMD takes the chip's certificate. */
static json_t *make_own_record(struct cas *c, uint64_t now_s)
{
    const struct evidence *e = c->self.evidence;
    struct attest_input in = {.kind = e->kind,
                              .evidence = evidence_bytes(e),
                              .collateral = e->collateral,
                              .now_s = now_s};
    struct collateral_found found;
    json_t *record;

    cas_policy_roots(c->policy, e->kind, &in.roots);
    collateral_find(collateral_keeper_dir(c->collateral), &in, &found);
    collateral_verify(&found, &in, &c->verdict);
    record = c->verdict.signature_verifies ? attest_record_make(&c->verdict) : NULL;
    collateral_found_free(&found);
    return record;
}

json_t *cas_roster_own_update(struct cas *c, uint64_t now_s)
{
    struct cas_roster *r = &c->roster;
    const json_t *row;

    if (c->self.evidence == NULL || !is_recorded(c, CAS_ROLE_CAS)) {
        return NULL;
    }
    if (r->own == NULL && now_s / ROSTER_REVIEW_S != r->own_tried_s / ROSTER_REVIEW_S) {
        r->own_tried_s = now_s;
        r->own = make_own_record(c, now_s);
    }
    row = find(c, CAS_ROLE_CAS, c->self.seat.hex);
    if (field_flag(row, "expelled") || json_equal(json_object_get(row, "record"), r->own)) {
        return NULL;
    }
    return r->own;
}
