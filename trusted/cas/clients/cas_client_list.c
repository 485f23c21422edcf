// SPDX-License-Identifier: Apache-2.0
/* What the owner is told of clients: `avocado client list` and `show`. */
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"

#include <stdio.h>

enum { PAGE_MAX = 1000 };

bool cas_name_is_known(struct cas *c, const char *name)
{
    if (cas_record_find(c, name) != NULL || cas_policy_mentions(c->policy, name)) {
        return true;
    }
    for (uint32_t i = 0; i < c->las_n; i++) {
        if (strcmp(c->las[i].name, name) == 0) {
            return true;
        }
    }
    return cas_log_names_client(c, name);
}

static json_t *time_json(uint64_t s)
{
    char text[32];

    return s == 0 ? json_null() : json_string(attest_time_format(s, text));
}

json_t *cas_client_json(const struct cas *c, const char *name)
{
    static const char *const sources[] = {[CAS_RULES_NONE] = "none",
                                          [CAS_RULES_OPEN] = "default",
                                          [CAS_RULES_POLICY] = "policy",
                                          [CAS_RULES_OWN] = "command"};
    const struct cas_client *listed = cas_policy_find_client(c->policy, name);
    const struct cas_record r = cas_record_of(c, name);
    const uint64_t now_s = cas_clock_dated(&c->clock);
    struct access rules;
    const enum cas_rules_source source = cas_rules_of(c, name, &rules);
    const bool is_active = !r.is_revoked && source != CAS_RULES_NONE;
    const bool has_role = listed != NULL && listed->role != CAS_NO_CLIENT_ROLE;

    return json_pack(
        "{s:s,s:s,s:s,s:s?,s:o,s:b,s:b,s:o,s:o,s:s,s:o,s:I}", "name", name, "state",
        r.is_revoked ? "revoked"
        : is_active  ? "active"
                     : "unlisted",
        "rules_from", sources[source], "role",
        has_role ? c->policy->client_role[listed->role].name : NULL, "may",
        is_active ? cas_rules_json(&rules) : json_null(), "password", r.password_hash[0] != '\0',
        "gateway", r.is_gateway || strcmp(name, CAS_OWNER_CLIENT) == 0, "certificates_until",
        time_json(r.until_s < now_s ? 0 : r.until_s), "invite_until",
        time_json(r.invite_until_s < now_s ? 0 : r.invite_until_s), "deny", r.deny,
        "former_password_until", time_json(r.former_until_s <= now_s ? 0 : r.former_until_s),
        "timeout_ms", (json_int_t)r.timeout_ms);
}

/* Which version of the access list each member enforces, as far as it has told us. */
static json_t *nodes_json(struct cas *c)
{
    json_t *nodes = json_array();

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cluster_member *m = &c->cluster.members[i];
        const struct cas_claim *claim = cas_find_claim(c, m->incarnation);

        if (claim != NULL && !register_is_lost(&c->reg, m->incarnation)) {
            (void)json_array_append_new(nodes,
                                        json_pack("{s:I,s:I,s:I,s:b}", "node", (json_int_t)m->node,
                                                  "acl", (json_int_t)claim->acl_version, "floor",
                                                  (json_int_t)claim->gateways.floor.list, "silent",
                                                  cas_is_quiet(c, claim)));
        }
    }
    return nodes;
}

/* Merges the names of the policy and of the records, which are both sorted. */
static void answer_page(struct cas_turn *t, const char *after)
{
    const struct cas_policy *p = t->c->policy;
    const struct cas_clients *k = &t->c->clients;
    json_t *list = json_array();
    uint32_t i = 0, j = 0;

    while ((i < p->clients_n || j < k->n) && json_array_size(list) < PAGE_MAX) {
        const bool is_listed =
            j == k->n || (i < p->clients_n && strcmp(p->client[i].name, k->record[j].name) < 0);
        const struct cas_record *r = is_listed ? NULL : &k->record[j++];
        const char *name = is_listed ? p->client[i++].name : r->name;

        if (strcmp(name, after) > 0 &&
            (is_listed || cas_record_is_added(r) || r->until_s >= t->c->clock.time_s ||
             r->revoked_until_s >= t->c->clock.time_s)) {
            (void)json_array_append_new(list, cas_client_json(t->c, name));
            after = name;
        }
    }
    cas_answer(t, 200,
               json_pack("{s:o,s:b,s:b,s:b}", "clients", list, "paused", k->is_paused, "more",
                         i < p->clients_n || j < k->n, "closed", p->clients_n > 0));
}

void cas_on_clients(struct cas_turn *t)
{
    const char *query = t->r->query;

    if (!cas_is_owner(t)) {
        return;
    }
    if (strncmp(query, "name=", 5) != 0) {
        answer_page(t, strncmp(query, "after=", 6) == 0 ? query + 6 : "");
    } else if (cas_name_is_valid(t, query + 5)) {
        cas_answer(
            t, 200,
            json_pack("{s:o?,s:o,s:o}", "client",
                      cas_name_is_known(t->c, query + 5) ? cas_client_json(t->c, query + 5) : NULL,
                      "nodes", nodes_json(t->c), "gateways_lagging", cas_floor_lagging(t->c)));
    }
}
