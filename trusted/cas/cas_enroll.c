// SPDX-License-Identifier: Apache-2.0
/*
 * Machines take their places, and come back to them: CAS-61 to CAS-63. A place is a wish of the
 * register and no more. Keys and data go only to a replica that proves itself (CAS-33).
 */
#include "trusted/cas/cas_internal.h"

#include "common/arithmetic.h"
#include "os/json_field.h"

#include <stdio.h>
#include <stdlib.h>

enum { MOVE_WAIT_S = 10 }; /* A supervisor at the former address would enroll twice in this time. */

static bool is_same_place(const struct register_wish *a, const struct register_wish *b)
{
    return strcmp(a->address, b->address) == 0 && a->control_port == b->control_port &&
           a->data_port == b->data_port;
}

static struct register_wish place_of(const struct cluster_member *m)
{
    struct register_wish w = {
        .node = m->node, .control_port = m->control_port, .data_port = m->data_port};

    memcpy(w.address, m->address, sizeof(w.address));
    return w;
}

/* For a machine that names no node: the one that is expected at its address, else a new one. */
static uint32_t choose_node(const struct cas *c, const struct register_wish *w)
{
    for (uint32_t i = 0; i < c->reg.wishes_n; i++) {
        if (is_same_place(&c->reg.wishes[i], w)) {
            return c->reg.wishes[i].node;
        }
    }
    for (uint32_t i = 0; i < c->fleet.machines_n; i++) {
        if (is_same_place(&c->fleet.machine[i].place, w)) {
            return c->fleet.machine[i].place.node;
        }
    }
    return cas_free_node(c);
}

/* CFG-4: returns the most shards for which the ports of these members are far enough apart. */
static uint32_t shards_between_ports(const struct cluster *c)
{
    uint64_t most = SHARDS_MAX;

    for (const struct cluster_member *m = c->members; m < c->members + c->members_n; m++) {
        most = lesser(most, UINT16_MAX + 1U - m->data_port);
        for (const struct cluster_member *other = c->members; other < m; other++) {
            if (strcmp(m->address, other->address) == 0) {
                most = lesser(most, (uint32_t)abs(m->data_port - other->data_port));
            }
        }
    }
    return (uint32_t)most;
}

static struct machine_size smallest_machine(const struct cas_fleet *fleet)
{
    struct machine_size least = fleet->machine[0].size;

    for (uint32_t i = 1; i < fleet->machines_n; i++) {
        least.cores = (uint32_t)lesser(least.cores, fleet->machine[i].size.cores);
        least.memory = lesser(least.memory, fleet->machine[i].size.memory);
    }
    return least;
}

/* A machine names its size with its invite, and not when its supervisor asks again. */
static struct machine_size size_of(const struct cas_turn *t)
{
    const struct cas_machine *known = cas_machine_of_key(t);

    if (known != NULL) {
        return known->size;
    }
    return cas_vacancies(t->c) > 0 ? cas_size_read(t->body) : (struct machine_size){0};
}

/* CAS-62: the last of the founding machines turns the vacant seats into members. */
static enum err take_seat(const struct cas *c, struct cas_change *next,
                          const struct register_wish *w, struct explain *why)
{
    struct cluster first = next->reg.current;

    for (uint32_t i = 0; i < next->fleet.machines_n; i++) {
        const struct register_wish *p = &next->fleet.machine[i].place;

        if (p->node != w->node && strcmp(p->address, w->address) == 0 &&
            (p->control_port == w->control_port ||
             (uint32_t)abs(p->data_port - w->data_port) < first.shards)) {
            explain(why, "node %u has these ports at %s; choose others", p->node, p->address);
            return ERR_POLICY;
        }
        first.members[i] = (struct cluster_member){
            .node = p->node, .control_port = p->control_port, .data_port = p->data_port};
        memcpy(first.members[i].address, p->address, sizeof(p->address));
    }
    if (next->fleet.machines_n < first.members_n) {
        return OK;
    }
    for (uint32_t i = 0; i < first.members_n; i++) {
        register_on_lost(&next->reg, next->reg.current.members[i].incarnation);
    }
    if (c->policy->chooses_workers) {
        default_workers_apply(&first, smallest_machine(&next->fleet), shards_between_ports(&first));
    }
    TRY(register_found_again(&next->reg, &first, why));
    next->reg.losses_accepted--; /* a vacant seat held nothing */
    return OK;
}

static struct cas_claimant claimant_of(const struct cas_turn *t, const char *address)
{
    struct cas_claimant who = {.run = cas_number(t->body, "run"),
                               .runs = field_flag(t->body, "runs")};

    (void)snprintf(who.address, sizeof(who.address), "%s", address);
    return who;
}

/* Whether the supervisor has seen this member end. A new one only knows that none runs beside
 * it. */
static bool has_seen_end(const struct cas_turn *t, const struct cluster_member *m)
{
    const uint32_t incarnation = cas_number(t->body, "incarnation");

    return !field_flag(t->body, "runs") && !field_flag(t->body, "fresh") &&
           (incarnation == 0 || incarnation == m->incarnation);
}

/* Silence does not prove an end, so a move must leave a majority. Without one, a node could not
 * copy anyway. A durable node brings its data along, and Kubernetes never runs a pod twice. */
static bool move_needs_majority(const struct cas_turn *t, const struct cas_claim *claim)
{
    return claim != NULL && !claim->leaves && !t->c->policy->is_durable &&
           !field_flag(t->body, "pod") && register_moves(&t->c->reg).lost == 0;
}

/* CAS-63: may the member that has the node be taken for lost? That cannot be undone, and a copy of
 * its machine has the same key. So only the supervisor that saw it end is believed at once. */
static enum err give_up(struct cas_turn *t, const struct cluster_member *m,
                        const struct register_wish *w, bool moves, struct explain *why)
{
    const struct cas_claim *claim = cas_find_claim(t->c, m->incarnation);
    const struct cas_claimant who = claimant_of(t, w->address);
    const bool is_own = cas_machine_of_key(t) != NULL, may_run = claim != NULL && !claim->leaves;
    struct reach without = cas_reach(t->c);
    uint64_t waited_s = 0;

    if (register_is_lost(&t->c->reg, m->incarnation) || (is_own && !moves && has_seen_end(t, m))) {
        return OK;
    }
    if (is_own) {
        waited_s = cas_claimants_wait(t->c, m->node, &who);
    }
    if (may_run && !cas_is_quiet(t->c, claim) && !(is_own && who.runs)) {
        explain(why, "node %u was heard at %s a moment ago; its place is free once it is silent",
                m->node, m->address);
        return ERR_BUSY;
    }
    /* A machine that moves with its replica is reached too, but no supervisor stays behind. */
    if (may_run && is_own && cas_is_reached(t->c, m) && (!who.runs || waited_s < MOVE_WAIT_S)) {
        explain(why, "other nodes still reach node %u at %s; its place is free once they do not",
                m->node, m->address);
        return ERR_BUSY;
    }
    without.live &= ~(UINT32_C(1) << (m - t->c->cluster.members));
    if ((who.runs || !is_own || (moves && move_needs_majority(t, claim))) &&
        condition_of(&t->c->cluster, &without) > CONDITION_DEGRADED) {
        explain(why,
                "the cluster has no majority without the memory of node %u at %s; if that process "
                "has ended, run 'avocado member lost %u'",
                m->node, m->address, m->node);
        return ERR_BUSY;
    }
    return OK;
}

/* CAS-63: a machine may be given the address that a silent member had. That member is wanted at
 * the mover's former address until its own machine says where it is, and keeps its votes. */
static enum err move(struct cas_turn *t, struct config_register *next,
                     const struct register_wish *w, struct explain *why)
{
    uint32_t other = register_wished_at(next, w);
    const struct cluster_member *m = cas_find_member(&t->c->cluster, other);
    const struct cas_claim *claim = m == NULL ? NULL : cas_find_claim(t->c, m->incarnation);

    if (other == 0 || (claim != NULL && !claim->leaves && !cas_is_quiet(t->c, claim) &&
                       !register_is_lost(next, m->incarnation))) {
        return register_wish_move(next, w, why) == OK ? OK : ERR_BUSY;
    }
    register_wish_exchange(next, w->node, other);
    return OK;
}

/* BUSY: not now. */
static enum err take_place(struct cas_turn *t, struct config_register *next,
                           const struct register_wish *w, struct explain *why)
{
    const struct register_wish *wish = register_wish_find(next, w->node);
    const struct cluster_member *m = cas_find_member(&t->c->cluster, w->node);
    bool runs = cas_machine_of_key(t) != NULL && json_is_true(json_object_get(t->body, "runs"));
    struct register_wish now = m == NULL ? *w : place_of(m);
    bool moves;

    if (wish == NULL) {
        return runs || register_wish_add(next, w, why) == OK ? OK : ERR_BUSY;
    }
    moves = !is_same_place(wish, w) || !is_same_place(&now, w);
    if (m != NULL && (moves || (!runs && cas_find_claim(t->c, m->incarnation) != NULL))) {
        TRY(give_up(t, m, w, moves, why));
        register_on_lost(next, m->incarnation);
    }
    return is_same_place(wish, w) ? OK : move(t, next, w, why);
}

/* `avocado init --accept` marks its files of software evidence as being only for the CAS. */
static json_t *platform_for_machines(const struct cas *c)
{
    return json_object_get(c->platform, "only-for-cas") == NULL ? c->platform : NULL;
}

static void answer_machine(struct cas_turn *t, const struct register_wish *w)
{
    const struct cluster_member *m = cas_find_member(&t->c->cluster, w->node);
    struct register_wish now = m == NULL ? (struct register_wish){0} : place_of(m);
    bool may_start =
        m != NULL && is_same_place(&now, w) && !register_is_lost(&t->c->reg, m->incarnation);

    cas_answer(t, 200,
               json_pack("{s:I,s:b,s:s,s:O*,s:i,s:i}", "node", (json_int_t)w->node, "may_start",
                         may_start, "ca", t->c->ca_bundle, "platform", platform_for_machines(t->c),
                         "shards", (int)t->c->cluster.shards, "level", (int)t->c->cluster.level));
}

static bool is_loopback(const char *address)
{
    return strncmp(address, "127.", 4) == 0 || strcmp(address, "::1") == 0;
}

/* A replica has one socket for all its peers. */
static bool is_of_family(struct cas_turn *t, const struct register_wish *w)
{
    for (uint32_t i = 0; i < t->c->fleet.machines_n; i++) {
        const struct register_wish *p = &t->c->fleet.machine[i].place;

        if (p->node != w->node &&
            (strchr(p->address, ':') == NULL) != (strchr(w->address, ':') == NULL)) {
            cas_refuse(t, 400, "USAGE",
                       "node %u is at %s and could not reach %s: all nodes use IPv4, or all "
                       "IPv6; give another --address",
                       p->node, p->address, w->address);
            return false;
        }
        if (p->node != w->node && cas_machine_of_key(t) == NULL &&
            is_loopback(p->address) != is_loopback(w->address)) {
            cas_refuse(t, 400, "USAGE",
                       "node %u is at %s and this one at %s, but no other machine reaches "
                       "loopback; join that node with --address IP",
                       p->node, p->address, w->address);
            return false;
        }
    }
    return true;
}

/* A machine whose replica could never join must not take a seat. */
static bool can_prove(struct cas_turn *t)
{
    const char *name = json_string_value(json_object_get(t->body, "evidence"));
    enum attest_kind kind;

    if (name == NULL && platform_for_machines(t->c) == NULL) {
        cas_refuse(t, 409, "POLICY",
                   "this cluster hands out no software evidence; say with --evidence how "
                   "this machine proves itself");
        return false;
    }
    if (name != NULL && (!attest_kind_parse(name, &kind) ||
                         !t->c->policy->role[CAS_ROLE_REPLICA].evidence.section[kind].given)) {
        cas_refuse(
            t, 409, "POLICY",
            "the policy accepts no replica with evidence of %.16s; see 'avocado policy show'",
            name);
        return false;
    }
    return true;
}

/* Gives `w` its node. False: the answer is given. */
static bool admit(struct cas_turn *t, struct cas_fleet *next, struct register_wish *w,
                  char ret_who[static 96])
{
    const struct cas_machine *known = cas_machine_of_key(t);

    if (known != NULL) {
        (void)snprintf(ret_who, 96, "machine");
        w->node = known->place.node;
        return true;
    }
    if (json_object_get(t->body, "invite") == NULL) {
        cas_answer(t, 200, json_pack("{s:b}", "removed", true));
        return false;
    }
    w->node = w->node == 0 ? choose_node(t->c, w) : w->node;
    if (!cas_invite_use_for_machine(t, next, ret_who)) {
        return false;
    }
    if (!can_prove(t)) {
        return false;
    }
    known = cas_fleet_find(next, w->node);
    if (cas_vacancies(t->c) > 0 && known != NULL) {
        cas_refuse(t, 409, "POLICY",
                   "the machine at %s is node %u; choose another --node or --port, or free "
                   "the seat with 'avocado member remove'",
                   known->place.address, w->node);
        return false;
    }
    return true;
}

/* CAS-93: a copy that knows what it is asks for nothing, and only lets status name it. */
static void hear_copy(struct cas_turn *t)
{
    const struct cas_machine *known = cas_machine_of_key(t);
    char address[HOST_MAX_LEN + 1];

    if (known != NULL && cluster_address(field_text(t->body, "copy_at"), address) == OK) {
        const struct cas_claimant who = claimant_of(t, address);

        cas_claimants_note_copy(t->c, known->place.node, &who);
        (void)snprintf(t->to->log, sizeof(t->to->log), "a copy of node %u runs at %s",
                       known->place.node, address);
    }
    cas_answer(t, 200, json_pack("{s:b}", "copy", true));
}

/* The former pod of a node may still be ending, and its successor must not give up for that. */
static void keep_waiting(struct cas_turn *t, const struct register_wish *w, const char *text)
{
    const struct cas_claimant who = claimant_of(t, w->address);

    if (cas_machine_of_key(t) != NULL && !field_flag(t->body, "pod") &&
        cas_claimants_is_copy(t->c, w->node, &who)) {
        cas_claimants_note_copy(t->c, w->node, &who);
        cas_answer(t, 200, json_pack("{s:b}", "copy", true));
        return;
    }
    cas_refuse(t, 503, "WAIT", "%s", text);
}

static void enroll(struct cas_turn *t)
{
    struct cas_change next = cas_change_start(t->c);
    const struct cas_machine *known;
    struct cas_claimant admitted;
    struct cas_machine m;
    struct explain why = {"the cluster has too many machines; see 'avocado member remove'"};
    struct cas_batch b;
    enum err err = ERR_FULL;
    char who[96];

    if (!t->has_key || !cas_place_read(t->body, cluster_first_shards(&t->c->cluster), &m.place)) {
        cas_refuse(t, 400, "USAGE",
                   "a machine shows its key in TLS, and names an address and ports at which "
                   "others reach it");
        return;
    }
    memcpy(m.key_hash, t->key_hash, sizeof(m.key_hash));
    if (!admit(t, &next.fleet, &m.place, who) || !is_of_family(t, &m.place)) {
        return;
    }
    cas_troubles_hear_machine(t->c, m.place.node);
    cas_troubles_hear_end(t->c, m.place.node, t->body);
    if (cas_zones_take_node(t->c, &next.reg, m.place.node, t->body, &why) != OK) {
        cas_refuse(t, 400, "USAGE", "%s", why.text);
        return;
    }
    m.enrolled_s = t->c->clock.time_s;
    m.size = size_of(t);
    if (cas_change_set_machine(&next, &m)) {
        err = cas_vacancies(t->c) > 0 ? take_seat(t->c, &next, &m.place, &why)
                                      : take_place(t, &next.reg, &m.place, &why);
    }
    if (err == ERR_BUSY) {
        keep_waiting(t, &m.place, why.text);
        return;
    }
    if (err != OK) {
        cas_refuse(t, 409, err_name(err), "%s", why.text);
        return;
    }
    known = cas_machine_of_key(t);
    if (known == NULL || !is_same_place(&known->place, &m.place) ||
        next.reg.version != t->c->reg.version) {
        (void)snprintf(t->to->log, sizeof(t->to->log), "node %u is to start at %s, port %u",
                       m.place.node, m.place.address, (unsigned)m.place.control_port);
        register_plan(&next.reg); /* its zone may have changed */
        cas_batch_start(t->c, &b);
        cas_batch_audit(&b, t->r->now_s, "enroll", who, "%s", t->to->log);
        if (!cas_change_commit(t, &next, &b)) {
            return;
        }
    }
    admitted = claimant_of(t, m.place.address);
    cas_claimants_admit(t->c, m.place.node, &admitted);
    answer_machine(t, &m.place);
}

void cas_on_enroll(struct cas_turn *t)
{
    if (json_object_get(t->body, "copy_at") != NULL) {
        hear_copy(t);
    } else {
        enroll(t);
    }
}

bool cas_take_back(struct cas_turn *t, uint32_t node)
{
    const struct cas_machine *m = cas_fleet_find(&t->c->fleet, node);
    struct config_register next = t->c->reg;
    struct explain why = {0};
    struct cas_batch b;

    if (m == NULL || register_wish_find(&next, node) != NULL) {
        return true;
    }
    if (register_wish_add(&next, &m->place, &why) != OK) {
        cas_refuse(t, 503, "WAIT", "%s", why.text);
        return false;
    }
    cas_batch_start(t->c, &b);
    cas_batch_audit(&b, t->r->now_s, "member", "replica", "node %u is back", node);
    return cas_register_commit(t, &next, &b);
}

static json_t *memory_json(const struct cluster *k)
{
    return json_pack("{s:I,s:i}", "enclave", (json_int_t)k->enclave_memory, "shards",
                     (int)k->shards);
}

/* CAS-66 */
void cas_on_place(struct cas_turn *t)
{
    const struct cluster_member *m = cas_find_member(&t->c->cluster, cas_number(t->body, "node"));
    const struct cas_machine *absent = cas_fleet_find(&t->c->fleet, cas_number(t->body, "node"));
    const struct cas_claim *claim = m == NULL ? NULL : cas_find_claim(t->c, m->incarnation);
    struct register_wish w;
    json_t *answer;

    /* A process whose predecessor still runs is to wait for it, and not to fail on its ports. */
    if ((m == NULL && absent == NULL) || cas_vacancies(t->c) > 0 ||
        (claim != NULL && !claim->leaves && !cas_is_silent(t, claim))) {
        cas_answer(t, 200, json_pack("{s:o}", "memory", memory_json(&t->c->cluster)));
        return;
    }
    w = m != NULL ? place_of(m) : absent->place;
    answer = cas_place_json(&w);
    (void)json_object_set_new(answer, "absent", json_boolean(m == NULL));
    (void)json_object_set_new(answer, "memory", memory_json(&t->c->cluster));
    (void)json_object_set_new(answer, "shards", json_integer(t->c->cluster.shards));
    (void)json_object_set_new(answer, "level", json_integer(t->c->cluster.level));
    cas_answer(t, 200, answer);
}
