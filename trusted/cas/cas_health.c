// SPDX-License-Identifier: Apache-2.0
/* What the members' reach means for clients (CAS-64), and who is replaced (CAS-65, CAS-70). */
#include "trusted/cas/cas_internal.h"
#include "trusted/cas/policy/cas_amd_fixes.h"

#include "trusted/cas/orders/cas_cost.h"
#include "trusted/cas/orders/cas_loss.h"
#include "trusted/collateral/collateral_keeper.h"

#include <stdcountof.h>
#include <stdio.h>

static enum condition condition(struct cas *c, const struct reach *r)
{
    return cas_loss_groups(c) > 0 ? CONDITION_LOST : condition_of(&c->cluster, r);
}

/* ---- healing ---- */

static uint64_t silent_since_s(struct cas *c, uint32_t place)
{
    const struct cas_claim *claim = cas_find_claim(c, c->cluster.members[place].incarnation);

    return cas_later(c->watch[place].since_s, claim == NULL ? 0 : claim->seen_s);
}

static bool is_overdue(struct cas *c, uint32_t place)
{
    return c->fleet.replace_after_s != 0 &&
           c->clock.steady_s > silent_since_s(c, place) + c->fleet.replace_after_s;
}

static bool is_collection_needed(struct cas *c, uint32_t live)
{
    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cas_claim *claim = cas_find_claim(c, c->cluster.members[i].incarnation);

        if ((live >> i & 1) != 0 && claim != NULL && claim->needs_collection) {
            return true;
        }
    }
    return false;
}

/* Returns the consequence, for the log, or NULL if the member stays (MEM-19, MEM-36). */
static const char *evict(struct cas *c, struct config_register *next, uint32_t place)
{
    const uint32_t live = cas_reach(c).live;

    if (register_evict(next, place, live)) {
        return "the others take over";
    }
    if (is_collection_needed(c, live) && register_evict_unreplaced(next, place, live)) {
        return "the others go on without it, to free the space of deleted keys";
    }
    return NULL;
}

bool cas_heal(struct cas_turn *t)
{
    struct cas *c = t->c;

    cas_watch(c); /* this request may have changed the places */
    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        uint32_t node = c->cluster.members[i].node;
        const struct register_wish *wish = register_wish_find(&c->reg, node);
        const char *consequence;
        struct cas_change next;
        struct cas_batch b;

        if (wish == NULL || !is_overdue(c, i)) {
            continue;
        }
        next = cas_change_start(c);
        consequence = evict(c, &next.reg, i);
        if (consequence == NULL || cas_cost_check(c, &next.reg, &(struct explain){{0}}) != OK) {
            continue;
        }
        if (cas_fleet_find(&next.fleet, node) == NULL) {
            /* If there is no room, the owner has to add the node when it is back. */
            (void)cas_change_set_machine(
                &next, &(struct cas_machine){.place = *wish, .enrolled_s = c->clock.time_s});
        }
        (void)snprintf(t->to->log, sizeof(t->to->log), "node %u was silent for more than %u s: %s",
                       node, c->fleet.replace_after_s, consequence);
        cas_batch_start(c, &b);
        cas_batch_audit(&b, t->r->now_s, "evict", "register", "%s", t->to->log);
        return cas_change_commit(t, &next, &b);
    }
    return true;
}

/* ---- telling ---- */

void cas_describe_member(struct cas *c, const struct reach *r, uint32_t place, json_t *to)
{
    uint32_t ready = condition_all_ready(&c->cluster, r);
    const struct cluster_member *m = &c->cluster.members[place];
    uint32_t incarnation = m->incarnation, slots, joining;
    const struct cas_claim *claim = cas_find_claim(c, incarnation);

    register_slots(&c->reg, place, &slots, &joining);
    (void)json_object_update_new(
        to, json_pack("{s:I,s:s,s:s,s:i,s:i,s:b,s:i,s:i,s:b}", "node", (json_int_t)m->node, "role",
                      cluster_role(&c->cluster, place), "address", m->address, "control_port",
                      (int)m->control_port, "port", (int)m->data_port, "lost",
                      register_is_lost(&c->reg, incarnation), "slots", (int)slots, "slots_joining",
                      (int)joining, "copying", joining != 0));
    if (claim != NULL && claim->reports_keys) {
        (void)json_object_set_new(to, "keys_lost", json_integer((json_int_t)claim->keys_lost));
        (void)json_object_set_new(to, "copied_keys", json_integer((json_int_t)claim->copied_keys));
    }
    if (claim != NULL) {
        cas_tee_describe(&claim->tee, to);
    }
    if (claim != NULL && claim->seen_s != 0) {
        (void)json_object_set_new(to, "post_quantum", json_boolean(claim->is_hybrid));
    }
    if (claim != NULL && claim->sessions != CAS_EXCHANGE_UNKNOWN) {
        (void)json_object_set_new(to, "sessions_post_quantum",
                                  json_boolean(claim->sessions == CAS_EXCHANGE_HYBRID));
    }
    (void)json_object_set_new(
        to, "zone", json_string(register_zone_of(&c->reg, c->cluster.members[place].node)));
    (void)json_object_set_new(to, "incarnation", json_integer(incarnation));
    field_set_unsigned(to, "workers", cluster_threads(&c->cluster, place));
    (void)json_object_set_new(to, "returning",
                              json_boolean((c->cluster.returning.heirs >> place & 1) != 0));
    (void)json_object_set_new(to, "leaving",
                              json_boolean(register_wish_find(&c->reg, m->node) == NULL));
    (void)json_object_set_new(to, "on_disk", json_boolean(cas_disks_is_awaited(c, m)));
    (void)json_object_set_new(to, "joined", json_boolean(claim != NULL));
    (void)json_object_set_new(to, "replace", json_boolean(incarnation == c->to_replace));
    (void)json_object_set_new(to, "live", json_boolean((r->live >> place & 1) != 0));
    (void)json_object_set_new(to, "ready", json_boolean((ready >> place & 1) != 0));
    cas_troubles_describe_member(c, r, place, to);
    cas_programs_describe_gateway(c, m->node, to);
    cas_gateways_describe_node(c, m, to);
}

static uint32_t first_node(const struct cas *c, uint32_t places)
{
    return c->cluster.members[__builtin_ctz(places)].node;
}

static void advise_on_silence(struct cas *c, const struct reach *r, uint32_t place,
                              struct explain *to)
{
    const struct cluster_member *m = &c->cluster.members[place];
    struct config_register probe = c->reg;
    uint64_t due_s = silent_since_s(c, place) + c->fleet.replace_after_s + 1;
    const bool can_evict = c->fleet.replace_after_s != 0 && register_evict(&probe, place, r->live);
    struct explain obstacle;

    if (can_evict && cas_cost_check(c, &probe, &obstacle) != OK) {
        explain(to, "node %u is silent; bring it back. The others do not take over, because %s",
                m->node, obstacle.text);
    } else if (can_evict) {
        explain(to,
                "node %u is silent; unless it returns, %s over in %u s; leave the running nodes "
                "alone",
                m->node, c->cluster.groups_n > 1 ? "the others take" : "a standby takes",
                (unsigned)(due_s > c->clock.steady_s ? due_s - c->clock.steady_s : 0));
    } else {
        explain(to, "node %u is silent%s: %s", m->node,
                (uint32_t)__builtin_popcount(r->live) < c->reg.replication_factor
                    ? " and there is no standby"
                    : "",
                condition_advice(CONDITION_DEGRADED));
    }
}

/* Names the cause of `degraded` or `no_majority`, the one that needs an operator first. */
static void advise_on_cause(struct cas *c, const struct reach *r, enum condition state,
                            struct explain *to)
{
    const uint32_t voters = cluster_voters(&c->cluster);
    const char *meanwhile = state == CONDITION_DEGRADED
                                ? "the cluster serves, but another failure may stop it"
                                : "keys without a majority are not served";
    uint32_t starting = 0, lacking = 0, cut = 0, connecting = 0, silent;
    struct explain progress;

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        starting |= (uint32_t)cas_troubles_is_starting(c, i) << i;
        if ((voters >> i & 1) != 0) {
            cut |= (uint32_t)((cas_troubles_misses(c, r, i) & voters) != 0) << i;
            connecting |= r->misses[i] & r->live;
        }
    }
    for (uint32_t g = 0; g < c->cluster.groups_n; g++) {
        lacking |= r->lacks[g] & c->cluster.groups[g].voters;
    }
    silent = voters & ~r->live & ~starting;
    starting |= cut == 0 ? connecting : 0;
    if (lacking != 0) {
        explain(to,
                "node %u has no enclave memory for some of its groups: %s; raise it with "
                "'avocado grow'",
                first_node(c, lacking), meanwhile);
    } else if (silent != 0 && state == CONDITION_DEGRADED) {
        advise_on_silence(c, r, (uint32_t)__builtin_ctz(silent), to);
    } else if (silent == 0 && (starting & voters) != 0) {
        explain(to, "node %u is starting, or has yet to report to the CAS; wait a few seconds",
                first_node(c, starting & voters));
    } else if (silent == 0 && cut != 0) {
        explain(to,
                "node %u does not reach node %u: %s; let TCP and UDP pass between them, and "
                "restart no node",
                first_node(c, cut),
                first_node(c, cas_troubles_misses(c, r, (uint32_t)__builtin_ctz(cut)) & voters),
                meanwhile);
    } else if (silent == 0 && cas_troubles_progress(c, r, &progress)) {
        explain(to, "%s: %s; leave the running nodes alone", progress.text, meanwhile);
    } else if (silent == 0 && c->reg.wishes_n < c->reg.replication_factor) {
        explain(to, "only %u of %u nodes are left: %s; start the absent machine, or add a new one",
                c->reg.wishes_n, c->reg.replication_factor, meanwhile);
    } else {
        explain(to, "%s", condition_advice(state));
    }
}

static void advise(struct cas *c, const struct reach *r, struct explain *to)
{
    uint32_t damaged = cas_damaged(c);
    enum condition state = condition(c, r);

    if (cas_vacancies(c) > 0) {
        explain(to, "%u of the first %u machines have still to run 'avocado join'",
                cas_vacancies(c), c->cluster.members_n);
    } else if (state == CONDITION_WHOLE && damaged != 0) {
        explain(to,
                "node %u has lost keys to its host: stop no other node until it is replaced, which "
                "its supervisor does once enough others report that they hold everything",
                first_node(c, damaged));
    } else if (state == CONDITION_WHOLE || state == CONDITION_LOST) {
        explain(to, "%s", condition_advice(state));
    } else {
        advise_on_cause(c, r, state, to);
    }
}

void cas_describe_state(struct cas *c, const struct reach *r, json_t *to)
{
    json_t *absent = json_array();
    struct explain advice;

    advise(c, r, &advice);
    for (uint32_t i = 0; i < c->fleet.machines_n; i++) {
        uint32_t node = c->fleet.machine[i].place.node;

        if (cas_vacancies(c) > 0 || register_wish_find(&c->reg, node) == NULL) {
            (void)json_array_append_new(absent, json_integer(node));
        }
    }
    (void)json_object_set_new(to, "state", json_string(condition_name(condition(c, r))));
    (void)json_object_set_new(to, "advice", json_string(advice.text));
    field_set_unsigned(to, "slots_unserved", condition_slots_unserved(&c->cluster, r));
    (void)json_object_set_new(to, "vacancies", json_integer(cas_vacancies(c)));
    (void)json_object_set_new(to, "absent", absent);
    (void)json_object_set_new(to, "replace_after_s", json_integer(c->fleet.replace_after_s));
    field_set_unsigned(to, "gateway_port", c->policy->gateway.port);
    cas_zones_describe(c, r, to);
}

static void describe_risks(const struct cas_policy *policy, json_t *to)
{
    struct explain risk;

    if (cas_policy_accepts_old_firmware(policy, &risk)) {
        (void)json_object_set_new(to, "policy_old_firmware", json_string(risk.text));
    }
    if (cas_policy_admits_milan(policy, &risk)) {
        (void)json_object_set_new(to, "policy_milan", json_string(risk.text));
    }
    if (cas_policy_admits_any_processor(policy)) {
        (void)json_object_set_new(to, "policy_any_processor", json_true());
    }
    if (cas_policy_mixes_roles(policy, &risk)) {
        (void)json_object_set_new(to, "policy_mixed_roles", json_string(risk.text));
    }
}

/* "software" or "debug" if the role admits such evidence now, and else NULL. */
static const char *weakness_of(const struct cas *c, enum cas_role_kind role)
{
    const char *weakness = NULL;

    for (enum attest_kind kind = ATTEST_SGX; kind < ATTEST_KINDS_N; kind++) {
        const struct attest_policy *const rules[] = {
            &c->policy->role[role].evidence,
            cas_policy_emergency(c->policy, role, kind, cas_clock_dated(&c->clock))};

        for (size_t i = 0; i < countof(rules); i++) {
            if (rules[i] == NULL || !rules[i]->section[kind].given) {
                continue;
            }
            if (kind == ATTEST_SOFTWARE) {
                return "software";
            }
            weakness = rules[i]->section[kind].tcb.debug_allowed ? "debug" : weakness;
        }
    }
    return weakness;
}

/* A host could use such a rule at any moment, so it counts before anybody has done so. */
static void describe_weak_roles(const struct cas *c, json_t *to)
{
    json_t *roles = json_object();

    for (enum cas_role_kind role = 0; role < CAS_ROLES_N; role++) {
        const char *weakness = weakness_of(c, role);

        if (weakness != NULL) {
            (void)json_object_set_new(roles, cas_role_name(role), json_string(weakness));
        }
    }
    (void)json_object_set_new(to, "policy_weak_roles", roles);
}

void cas_on_health(struct cas_turn *t)
{
    struct cas *c = t->c;
    const struct reach r = cas_reach(c);
    enum condition state = condition(c, &r);
    bool serves = state <= CONDITION_DEGRADED;
    bool is_owner = t->has_key && memcmp(t->key_hash, c->owner_hash, sizeof(t->key_hash)) == 0;
    json_t *nodes = json_array(), *o;

    for (uint32_t i = 0; cas_vacancies(c) == 0 && i < c->cluster.members_n; i++) {
        o = json_object();
        cas_describe_member(c, &r, i, o);
        if (is_owner) {
            cas_troubles_describe_usage(c, i, o);
        }
        (void)json_array_append_new(nodes, o);
    }
    /* Scripts wait for "serving" before they start the first replica. */
    o = json_pack("{s:s,s:s,s:I,s:i,s:i,s:i,s:i,s:o}", "status",
                  serves || c->claims_n == 0 ? "serving" : condition_name(state), "cluster",
                  c->cluster.name, "epoch", (json_int_t)c->cluster.epoch, "members",
                  (int)c->cluster.members_n, "joined", (int)c->claims_n, "las", (int)c->las_n,
                  "shards", (int)c->cluster.shards, "nodes", nodes);
    field_set_unsigned(o, "policy", c->policy->version);
    field_set_unsigned(o, "acl_ordered", c->clients.ordered);
    (void)json_object_set_new(o, "request_post_quantum", json_boolean(t->r->is_hybrid));
    cas_describe_state(c, &r, o);
    cas_backup_describe(t, is_owner, o);
    cas_disks_describe(c, o);
    cas_troubles_describe(c, &r, o);
    cas_level_describe(c, o);
    cas_limits_describe(c, o);
    cas_emergency_describe(c, o);
    describe_risks(c->policy, o);
    if (c->policy->role[CAS_ROLE_GATEWAY].given) {
        field_set_unsigned(o, "clients_valid_as_servers", cas_issued_count_for_servers(c));
    }
    cas_keys_describe(c, o);
    cas_seats_describe(c, o);
    cas_gateways_describe(c, o);
    cas_gateway_roll_describe(c, o);
    describe_weak_roles(c, o);
    (void)cas_roster_describe(c, o);
    (void)cas_roster_describe_machines(c, o);
    if (is_owner) {
        cas_roster_describe_processors(c, o);
    }
    cas_tee_summarize(&c->self.tee, o);
    collateral_keeper_describe(c->collateral, cas_clock_dated(&c->clock), o);
    (void)json_object_set_new(o, "replication_factor", json_integer(c->reg.replication_factor));
    cas_answer(t, serves || strcmp(t->r->path, "/v1/ready") != 0 ? 200 : 503, o);
}
