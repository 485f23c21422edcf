// SPDX-License-Identifier: Apache-2.0
/*
 * GROW-4: an edit of the policy that would have no effect is refused. What the policy in force has
 * already is let through, so that an upgrade can rewrite a policy of an earlier release.
 */
#include "trusted/cas/cas_internal.h"

#include <stdcountof.h>

static bool same_members(const struct cluster *a, const struct cluster *b)
{
    bool same = a->members_n == b->members_n;

    for (uint32_t i = 0; same && i < a->members_n; i++) {
        const struct cluster_member *m = &a->members[i], *n = &b->members[i];

        same = m->node == n->node && m->incarnation == n->incarnation &&
               m->control_port == n->control_port && m->data_port == n->data_port &&
               strcmp(m->address, n->address) == 0;
    }
    return same;
}

static bool same_groups(const struct cluster *a, const struct cluster *b)
{
    bool same = a->groups_n == b->groups_n;

    for (uint32_t i = 0; same && i < a->groups_n; i++) {
        same = a->groups[i].voters == b->groups[i].voters &&
               a->groups[i].learners == b->groups[i].learners &&
               a->groups[i].settle == b->groups[i].settle;
    }
    return same;
}

/* A key may also be set to what the cluster has. */
static enum err check_configuration(const struct cluster *was, const struct cluster *is,
                                    const struct cluster *now, struct explain *why)
{
#define EDITED(field) (is->field != was->field && is->field != now->field)
    static const char anew[] = "it is fixed for the life of the cluster; restore a backup into a "
                               "new one";
    static const char by_cas[] = "the CAS sets it";
    const struct {
        bool is_edited;
        const char *key, *how;
    } keys[] = {
        {strcmp(is->name, was->name) != 0 && strcmp(is->name, now->name) != 0, "name", anew},
        {EDITED(shards), "shards", "use 'avocado grow --workers'"},
        {EDITED(datagram_bytes), "datagram_bytes", anew},
        {EDITED(replication_factor), "replication_factor", "use 'avocado member factor'"},
        {!same_members(is, was) && !same_members(is, now), "members", "use 'avocado member'"},
        {!same_groups(is, was) && !same_groups(is, now), "groups", "use 'avocado grow --groups'"},
        {EDITED(uses_hash_tags) || EDITED(shards_by_key), "hash_tags",
         "the first split sets it, with 'avocado grow --groups G --hash-tags'"},
        {EDITED(epoch), "epoch", by_cas},
        {EDITED(level) && is->level != 0, "level", "'avocado upgrade' raises it"},
        {EDITED(data_since), "data_since", by_cas},
        {EDITED(split_into), "split_into", by_cas},
        {EDITED(shards_into), "split_shards_into", by_cas},
        {EDITED(returning.heirs), "return_successors", by_cas},
    };
#undef EDITED

    for (size_t i = 0; i < countof(keys); i++) {
        if (keys[i].is_edited) {
            explain(why, "configuration: an edit of `%s` would have no effect: %s", keys[i].key,
                    keys[i].how);
            return ERR_POLICY;
        }
    }
    return OK;
}

/* Why a further mention of this client has no effect; NULL: it has. */
static const char *idle_client(const struct cas *c, const struct cas_client *client)
{
    const struct cas_record *r = cas_record_find(c, client->name);

    if (client->mentions > 1) {
        return "only the first of a name counts; give one role all its rules";
    }
    if (r != NULL && r->is_revoked) {
        return "that name is revoked; bring it back with 'avocado client add' instead";
    }
    return r != NULL && r->has_rules
               ? "it has its rules from 'avocado client', and stays a client without an entry"
               : NULL;
}

static enum err check_clients(const struct cas *c, const struct cas_policy *next,
                              struct explain *why)
{
    for (uint32_t i = 0; i < next->clients_n; i++) {
        const struct cas_client *is = &next->client[i];
        const struct cas_client *was = cas_policy_find_client(c->policy, is->name);

        if (is->mentions > (was == NULL ? 0 : was->mentions) && idle_client(c, is) != NULL) {
            explain(why, "clients: the entry '%s' would have no effect: %s", is->name,
                    idle_client(c, is));
            return ERR_POLICY;
        }
    }
    return OK;
}

static uint32_t idle_secrets(const struct cas_policy *p)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < p->secrets_n; i++) {
        const struct cas_secret *s = &p->secret[i];
        bool is_idle = s->role == CAS_ROLE_CAS || !p->role[s->role].given;

        for (uint32_t k = i + 1; k < p->secrets_n; k++) {
            is_idle |= p->secret[k].role == s->role && strcmp(p->secret[k].name, s->name) == 0;
        }
        n += is_idle;
    }
    return n;
}

static uint32_t idle_executables(const struct cas_policy *p)
{
    uint32_t n = 0;

    for (unsigned r = 0; r < CAS_ROLES_N; r++) {
        n += p->role[r].las == CAS_LAS_FORBIDDEN ? p->role[r].executables_n : 0;
    }
    return n;
}

/* Roles that would take the token of a LAS, although no LAS can join. */
static uint32_t idle_tokens(const struct cas_policy *p)
{
    uint32_t n = 0;

    for (unsigned r = 0; !p->role[CAS_ROLE_LAS].given && r < CAS_ROLES_N; r++) {
        n += p->role[r].las != CAS_LAS_FORBIDDEN;
    }
    return n;
}

static bool sets_unused_age(const struct cas_policy *now, const struct cas_policy *next)
{
    for (unsigned r = 0; r < CAS_ROLES_N; r++) {
        const uint64_t age_s = next->role[r].evidence.section[ATTEST_SNP].tcb.unused_age_s;

        if (age_s != 0 && age_s != now->role[r].evidence.section[ATTEST_SNP].tcb.unused_age_s) {
            return true;
        }
    }
    return false;
}

static bool takes_software(const struct cas_policy *p)
{
    bool takes = false;

    for (unsigned r = 0; r < CAS_ROLES_N; r++) {
        takes |= p->role[r].evidence.section[ATTEST_SOFTWARE].given;
    }
    return takes;
}

/* Without the role `cas`, a CAS in software mode admits its own program under these roots. */
static bool adds_idle_roots(const struct cas *c, const struct cas_policy *next)
{
    return next->software_roots.n > c->policy->software_roots.n && !takes_software(next) &&
           (next->role[CAS_ROLE_CAS].given || c->self.software[0] == '\0');
}

enum err cas_policy_has_effect(const struct cas *c, const struct cas_policy *next,
                               struct explain *why)
{
    const struct cas_policy *now = c->policy;
    const struct {
        bool is_idle;
        const char *key, *reason;
    } keys[] = {
        {!next->is_durable && !now->is_durable && next->flush_ms != now->flush_ms &&
             next->flush_ms != 0,
         "flush_interval", "nothing is flushed without `durable: yes`"},
        {!next->is_durable && next->counts_downtime && !now->counts_downtime, "expire_while_off",
         "no key survives an outage without `durable: yes`"},
        {next->chooses_workers && !now->chooses_workers && cas_vacancies(c) == 0, "choose_workers",
         "the first machines have joined already; use 'avocado grow --workers'"},
        {next->clients_n == 0 && next->client_roles_n > now->client_roles_n, "client_roles",
         "without `clients` every name has all rights; list the clients with their roles"},
        {next->has_empty_clients && !now->has_empty_clients, "clients",
         "an empty list admits every name, as no list does; to admit only the clients that you "
         "add, list the client `owner`"},
        {!next->role[CAS_ROLE_GATEWAY].given && next->gateway_text[0] != '\0' &&
             strcmp(next->gateway_text, now->gateway_text) != 0,
         "gateway",
         "only gateways that attest get it; add the role `gateway`, or edit the gateway's own file "
         "of users"},
        {idle_secrets(next) > idle_secrets(now), "secrets",
         "one is listed twice, or its recipients are not among `roles`"},
        {idle_executables(next) > idle_executables(now) &&
             next->role[CAS_ROLE_REPLICA].las == now->role[CAS_ROLE_REPLICA].las,
         "executables", "only a LAS vouches for them, and that role has `las: forbidden`"},
        {idle_tokens(next) > idle_tokens(now) && !now->role[CAS_ROLE_LAS].given, "las",
         "no LAS can join without the role `las`"},
        {adds_idle_roots(c, next), "software_roots", "no role has a section `software`"},
        {sets_unused_age(now, next), "collateral_max_age",
         "under `snp` there is only AMD's yearly list; use `crl: required`"},
        {next->emergency.until_s != 0 && next->emergency.until_s <= c->clock.time_s &&
             now->emergency.until_s <= c->clock.time_s &&
             next->emergency.until_s != now->emergency.until_s,
         "emergency", "`until` has passed"},
    };

    TRY(check_configuration(&now->cluster, &next->cluster, &c->cluster, why));
    for (size_t i = 0; i < countof(keys); i++) {
        if (keys[i].is_idle) {
            explain(why, "this edit of `%s` would have no effect: %s", keys[i].key, keys[i].reason);
            return ERR_POLICY;
        }
    }
    return check_clients(c, next, why);
}
