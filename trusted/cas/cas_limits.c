// SPDX-License-Identifier: Apache-2.0
/* The settings that a new policy changes: limits of memory and values (GROW-2), eviction (EVI-1)
 * and the key exchange (CTL-20). */
#include "trusted/cas/cas_internal.h"

#include "common/arithmetic.h"
#include "common/hex.h"
#include "os/json_field.h"
#include "trusted/config/eviction_text.h"
#include "trusted/membership/growth.h"
#include "trusted/membership/sizes.h"

#include <stdio.h>

static unsigned long long mib(uint64_t bytes)
{
    return (bytes + (1 << 20) - 1) >> 20;
}

void cas_limits_hear(struct cas_claim *claim, const json_t *report)
{
    const json_t *memory = json_object_get(report, "memory");
    const json_t *store = json_object_get(report, "store");

    claim->commits_in_one_tag = field_unsigned(store, "commits_in_one_tag");
    claim->commits_across_tags = field_unsigned(store, "commits_across_tags");
    claim->enclave_used = field_unsigned(store, "enclave_used");
    claim->clients = field_unsigned(store, "clients");
    if (json_object_get(store, "classical_sessions") != NULL) {
        claim->sessions = field_unsigned(store, "classical_sessions") == 0 ? CAS_EXCHANGE_HYBRID
                                                                           : CAS_EXCHANGE_CLASSICAL;
    }
    claim->memory = (struct node_memory){.enclave = field_unsigned(memory, "enclave"),
                                         .host = field_unsigned(memory, "host"),
                                         .enclave_max = field_unsigned(memory, "enclave_max"),
                                         .sum_max = field_unsigned(memory, "sum_max"),
                                         .workers_max = cas_number(memory, "workers_max")};
}

/* The programs that may take this role in software mode; NULL: the policy has wider rules. */
static json_t *admitted(const struct cas *c, enum cas_role_kind kind)
{
    const struct cas_role *role = &c->policy->role[kind];
    const struct attest_section *s = &role->evidence.section[ATTEST_SOFTWARE];
    char hex[2 * MEASUREMENT_LEN + 1];
    json_t *list = s->given ? NULL : json_array();

    for (uint32_t i = 0; s->given && i < s->registers_n; i++) {
        for (uint32_t k = 0; strcmp(s->reg[i].name, "mrenclave") == 0 && k < s->reg[i].n; k++) {
            list = list == NULL ? json_array() : list;
            (void)hex_encode(s->reg[i].allowed[k].b, MEASUREMENT_LEN, hex);
            (void)json_array_append_new(list, json_string(hex));
        }
    }
    for (uint32_t i = 0; list != NULL && s->given && i < role->executables_n; i++) {
        (void)hex_encode(role->executable[i], MEASUREMENT_LEN, hex);
        (void)json_array_append_new(list, json_string(hex));
    }
    return list;
}

static json_t *software_admitted(const struct cas *c)
{
    const struct attest_roots *roots = &c->policy->software_roots;
    const enum cas_las_rule las = c->policy->role[CAS_ROLE_REPLICA].las;
    char hex[2 * ATTEST_PIN_LEN + 1];
    json_t *pins = json_array();

    for (uint32_t i = 0; i < roots->n; i++) {
        (void)hex_encode(roots->pin[i], ATTEST_PIN_LEN, hex);
        (void)json_array_append_new(pins, json_string(hex));
    }
    return json_pack("{s:o*,s:o*,s:o*,s:b,s:b}", "replica", admitted(c, CAS_ROLE_REPLICA), "las",
                     admitted(c, CAS_ROLE_LAS), "roots", pins, "with_las", las != CAS_LAS_FORBIDDEN,
                     "without_las", las != CAS_LAS_REQUIRED);
}

void cas_limits_describe(const struct cas *c, json_t *to)
{
    char eviction[EVICTION_TEXT_MAX];

    if (c->policy->emergency.until_s <= c->clock.time_s) {
        (void)json_object_set_new(to, "software_admitted", software_admitted(c));
    }
    field_set_unsigned(to, "shards", c->cluster.shards);
    if (c->policy->chooses_workers && cas_vacancies(c) > 0) {
        (void)json_object_set_new(to, "chooses_workers", json_true());
    }
    field_set_unsigned(to, "groups", c->cluster.groups_n);
    (void)json_object_set_new(to, "hash_tags", json_boolean(c->cluster.uses_hash_tags));
    (void)json_object_set_new(to, "requires_post_quantum",
                              json_boolean(c->cluster.requires_post_quantum));
    (void)json_object_set_new(to, "classical_supervisors", cas_programs_classical(c));
    field_set_unsigned(to, "host_memory", c->cluster.host_memory);
    field_set_unsigned(to, "enclave_memory", c->cluster.enclave_memory);
    field_set_unsigned(to, "value_max", c->cluster.value_max);
    (void)json_object_set_new(to, "eviction",
                              json_string(eviction_format(&c->cluster.eviction, eviction)));
}

void cas_limits_describe_member(const struct cas_claim *claim, json_t *to)
{
    field_set_unsigned(to, "installed", claim == NULL ? 0 : claim->installed);
    if (claim != NULL && claim->memory.enclave != 0) {
        field_set_unsigned(to, "host_memory", claim->memory.host);
        field_set_unsigned(to, "enclave_memory", claim->memory.enclave);
        field_set_unsigned(to, "enclave_in_use", claim->enclave_used);
        field_set_unsigned(to, "commits_in_one_tag", claim->commits_in_one_tag);
        field_set_unsigned(to, "commits_across_tags", claim->commits_across_tags);
    }
}

static enum err check_raised(uint32_t node, const struct node_memory *m,
                             const struct cluster *wanted, struct explain *why)
{
    if (m->enclave_max != 0 && wanted->enclave_memory > m->enclave_max) {
        explain(
            why,
            "node %u could not start with an enclave_memory of %llu MiB: its machine or enclave "
            "has room for %llu MiB; enlarge that first",
            node, mib(wanted->enclave_memory), (unsigned long long)m->enclave_max >> 20);
    } else if (m->sum_max != 0 && wanted->enclave_memory + wanted->host_memory > m->sum_max) {
        explain(why,
                "host_memory and enclave_memory add up to %llu MiB, and the machine of node %u has "
                "%llu MiB: the kernel would kill the node when the store fills; enlarge the "
                "machine first, or add machines",
                mib(wanted->enclave_memory + wanted->host_memory), node,
                (unsigned long long)m->sum_max >> 20);
    } else {
        return OK;
    }
    return ERR_POLICY;
}

/* A raise can be taken back until a node has used it. */
static enum err check_lowered(uint32_t node, const struct node_memory *m, const struct cluster *now,
                              const struct cluster *wanted, struct explain *why)
{
    const bool is_host = wanted->host_memory < (m->host != 0 ? m->host : now->host_memory);

    if (is_host || wanted->enclave_memory < (m->enclave != 0 ? m->enclave : now->enclave_memory)) {
        explain(
            why,
            "%s cannot be lowered below what node %u runs with, because its data might not fit; "
            "restore a backup into a smaller cluster",
            is_host ? "host_memory" : "enclave_memory", node);
        return ERR_POLICY;
    }
    return OK;
}

static enum err check_value(uint32_t node, const struct node_memory *m,
                            const struct cluster *wanted, struct explain *why)
{
    const uint64_t enclave = sizes_enclave_for_values(wanted->value_max, wanted->shards);
    const uint64_t host = sizes_host_for_values(wanted->value_max, wanted->shards);

    if (m->enclave == 0) {
        explain(why, "node %u has not reported its memory; try again when the cluster is whole",
                node);
    } else if (m->enclave < enclave || m->host < host) {
        explain(why,
                "this value_max needs %llu MiB of enclave_memory and %llu MiB of host_memory, and "
                "node %u runs with %llu and %llu; raise those first, with 'avocado grow'",
                mib(enclave), mib(host), node, mib(m->enclave), mib(m->host));
    } else {
        return OK;
    }
    return ERR_POLICY;
}

static enum err check(struct cas *c, const struct cluster *wanted, struct explain *why)
{
    const struct cluster *now = &c->cluster;

    if (wanted->value_max < now->value_max) {
        explain(why,
                "value_max cannot be lowered from %u bytes, because longer values may be "
                "stored; restore a backup into a new cluster",
                now->value_max);
        return ERR_POLICY;
    }
    for (uint32_t i = 0; i < now->members_n; i++) {
        const struct cas_claim *claim = cas_find_claim(c, now->members[i].incarnation);
        const struct node_memory m = claim == NULL ? (struct node_memory){0} : claim->memory;
        const uint32_t node = now->members[i].node;

        if (wanted->host_memory > now->host_memory ||
            wanted->enclave_memory > now->enclave_memory) {
            TRY(check_raised(node, &m, wanted, why));
        }
        if (claim != NULL && !register_is_lost(&c->reg, claim->incarnation)) {
            TRY(check_lowered(node, &m, now, wanted, why));
        }
        TRY(wanted->value_max > now->value_max ? check_value(node, &m, wanted, why) : OK);
    }
    return sizes_check(now, wanted, why);
}

/* `avocado grow` raises value_max only after the nodes have restarted with their new memory. */
enum err cas_limits_check_growth(struct cas *c, const struct cluster *wanted, struct explain *why)
{
    struct cluster first;

    first = *wanted;
    first.shards = c->cluster.shards; /* The memory is raised before the workers. */
    if (wanted->value_max > c->cluster.value_max) {
        first.value_max = c->cluster.value_max;
    }
    TRY(check(c, &first, why));
    return sizes_check(&c->cluster, wanted, why);
}

/* GROW-20: until it restarts, a node has the sessions of all new workers on its present threads. */
static enum err check_node_workers(const struct cas *c, uint32_t node,
                                   const struct cas_claim *claim, uint32_t workers,
                                   struct explain *why)
{
    const uint64_t clients_max = sizes_clients_while_sharing(&c->cluster, workers);

    if (claim->memory.workers_max != 0 && workers > claim->memory.workers_max) {
        explain(why,
                "node %u can run only %u workers; if it runs in an enclave, first upgrade to a "
                "bundle that was built with --workers %u",
                node, claim->memory.workers_max, workers);
        return ERR_POLICY;
    }
    if (claim->clients > clients_max) {
        explain(why,
                "node %u has %llu clients, and could serve only %llu until it has restarted with "
                "%u workers; add workers in smaller steps, or close some clients",
                node, (unsigned long long)claim->clients, (unsigned long long)clients_max, workers);
        return ERR_POLICY;
    }
    return OK;
}

enum err cas_limits_check_workers(struct cas *c, uint32_t workers, struct explain *why)
{
    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cluster_member *m = &c->cluster.members[i];
        const struct cas_claim *claim = cas_find_claim(c, m->incarnation);

        if (claim != NULL) {
            TRY(check_node_workers(c, m->node, claim, workers, why));
        }
    }
    return OK;
}

enum err cas_limits_check_split(struct cas *c, const struct cluster *next, struct explain *why)
{
    const uint32_t groups_n = (uint32_t)greater(next->groups_n, next->split_into);
    const uint32_t workers = (uint32_t)greater(next->shards, next->shards_into);
    const uint64_t need = sizes_enclave_for_groups(cluster_parts(next, groups_n), workers);
    const bool adds_workers = workers > c->cluster.shards;

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cas_claim *claim = cas_find_claim(c, c->cluster.members[i].incarnation);
        const uint64_t has = claim == NULL ? 0 : claim->memory.enclave;

        if (has == 0 || claim->keys_lost != 0 || claim->leaves) {
            explain(why, "node %u is not ready for a split; see 'avocado status'",
                    c->cluster.members[i].node);
            return ERR_POLICY;
        }
        if (has < need) {
            explain(why,
                    "%u %s need %llu MiB of enclave_memory, and node %u runs with %llu; choose "
                    "fewer, or add --enclave-memory",
                    adds_workers ? workers : groups_n, adds_workers ? "workers" : "groups",
                    mib(need), c->cluster.members[i].node, mib(has));
            return ERR_POLICY;
        }
    }
    return OK;
}

/* A figure that was not edited may be stale: the cluster was founded again with another, or an
 * earlier release has ignored its edit. It counts only if the request says so. */
static struct cluster wanted_limits(const struct cas_turn *t, const struct cas_policy *next)
{
    const struct cluster *was = &t->c->policy->cluster, *is = &next->cluster;
    const bool all = field_flag(t->body, "limits");
    struct cluster c = t->c->cluster;

    c.host_memory = all || is->host_memory != was->host_memory ? is->host_memory : c.host_memory;
    c.enclave_memory =
        all || is->enclave_memory != was->enclave_memory ? is->enclave_memory : c.enclave_memory;
    c.value_max = all || is->value_max != was->value_max ? is->value_max : c.value_max;
    if (field_flag(t->body, "eviction") || !eviction_equal(&is->eviction, &was->eviction)) {
        c.eviction = is->eviction;
    }
    c.requires_post_quantum = is->requires_post_quantum;
    return c;
}

bool cas_requires_post_quantum(const struct cas *c)
{
    return c->policy != NULL &&
           (c->policy->cluster.requires_post_quantum || c->cluster.requires_post_quantum);
}

static void add_name(struct explain *list, const char *kind, const char *name, const char *remark)
{
    const struct explain before = *list;

    explain(list, "%s%s%s %s%s", before.text, before.text[0] == '\0' ? "" : ", ", kind, name,
            remark);
}

/* A member that does not answer may lack the exchange, and would not hear of the requirement. */
static void name_classical_members(const struct cas *c, struct explain *list)
{
    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        const struct cas_seat *s = &c->seats.at[i];
        const enum cas_exchange exchange = cas_seat_exchange(c, i);

        if (s->id.hex[0] == '\0' || s->leaves || exchange == CAS_EXCHANGE_HYBRID) {
            continue;
        }
        add_name(list, "CAS member", s->address,
                 exchange == CAS_EXCHANGE_CLASSICAL ? "" : " (not answering)");
    }
}

/* A supervisor that is shut out could not bring its node or member back after a restart. */
static void name_classical_supervisors(const struct cas *c, struct explain *list)
{
    json_t *names = cas_programs_classical(c);

    for (size_t i = 0; i < json_array_size(names); i++) {
        add_name(list, "the supervisor of", json_string_value(json_array_get(names, i)), "");
    }
    json_decref(names);
}

/* The requirement must shut out no node, no member of the CAS, and not the owner, who could not
 * take it back. */
static enum err check_post_quantum(const struct cas_turn *t, struct explain *why)
{
    const struct cluster *now = &t->c->cluster;
    struct explain list = {{0}};

    name_classical_members(t->c, &list);
    if (list.text[0] == '\0' && !t->r->is_hybrid) {
        explain(why, "require_post_quantum would shut you out, because this connection has a "
                     "classical key exchange; run this command and the CAS with OpenSSL 3.5 or "
                     "later");
        return ERR_POLICY;
    }
    for (uint32_t i = 0; i < now->members_n; i++) {
        const struct cas_claim *claim = cas_find_claim(t->c, now->members[i].incarnation);
        char number[16];

        if (claim == NULL || !claim->is_hybrid) {
            (void)snprintf(number, sizeof(number), "%u", now->members[i].node);
            add_name(&list, "node", number, "");
        }
    }
    if (list.text[0] == '\0') { /* Mostly they share the library of the programs above. */
        name_classical_supervisors(t->c, &list);
    }
    if (list.text[0] == '\0') {
        return OK;
    }
    explain(why,
            "require_post_quantum would shut out %s: no post-quantum key exchange was seen there; "
            "run each with OpenSSL 3.5 or later, or remove it",
            list.text);
    return ERR_POLICY;
}

bool cas_limits_propose(struct cas_turn *t, const struct cas_policy *policy,
                        struct config_register *next)
{
    const struct cluster wanted = wanted_limits(t, policy), *now = &t->c->cluster;
    struct explain why = {0};
    struct cluster *to;

    if (wanted.host_memory == now->host_memory && wanted.enclave_memory == now->enclave_memory &&
        wanted.value_max == now->value_max && eviction_equal(&wanted.eviction, &now->eviction) &&
        wanted.requires_post_quantum == now->requires_post_quantum) {
        return true;
    }
    if (!cas_is_founded(t)) {
        return false;
    }
    if (check(t->c, &wanted, &why) != OK ||
        (wanted.requires_post_quantum && !now->requires_post_quantum &&
         check_post_quantum(t, &why) != OK)) {
        cas_refuse(t, 409, "POLICY", "%s", why.text);
        return false;
    }
    to = register_configure(next);
    if (to == NULL) {
        cas_refuse(t, 503, "WAIT", "the members are taking up a new configuration; try again");
        return false;
    }
    to->host_memory = wanted.host_memory;
    to->enclave_memory = wanted.enclave_memory;
    to->value_max = wanted.value_max;
    to->eviction = wanted.eviction;
    to->requires_post_quantum = wanted.requires_post_quantum;
    return true;
}
