// SPDX-License-Identifier: Apache-2.0
/* The access list: what the policy and the records together say of each client. ACL-7, ACL-9 */
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"

enum cas_rules_source cas_rules_of(const struct cas *c, const char *name, struct access *ret)
{
    const struct cas_record *r = cas_record_find(c, name);

    if (r != NULL && r->has_rules) {
        *ret = r->rules;
        return CAS_RULES_OWN;
    }
    if (!cas_policy_client(c->policy, name, ret)) {
        return CAS_RULES_NONE;
    }
    return c->policy->clients_n == 0 ? CAS_RULES_OPEN : CAS_RULES_POLICY;
}

bool cas_is_revoked(const struct cas *c, const char *name)
{
    const struct cas_record *r = cas_record_find(c, name);

    return r != NULL && r->is_revoked;
}

static bool is_replaced(const struct cas *c, const struct identity_name *certificate)
{
    const struct cas_record *r = cas_record_find(c, certificate->client);

    return r != NULL && certificate->role == ROLE_CLIENT && certificate->acl_version < r->since;
}

bool cas_acl_admits(struct cas_turn *t)
{
    /* ACL-16: a renewed certificate would be out of the floor's reach. */
    if (t->name.gateway_version != 0) {
        cas_refuse(t, 403, "ROLE",
                   "this certificate is only for replicas; an attested gateway "
                   "proves itself again instead");
        return false;
    }
    if (cas_is_revoked(t->c, t->name.client)) {
        cas_refuse(t, 403, "REVOKED", "'%s' is revoked", t->name.client);
        return false;
    }
    if (is_replaced(t->c, &t->name)) {
        cas_refuse(t, 403, "REVOKED",
                   "this key of '%s' is revoked; log in again with a new invite from the owner",
                   t->name.client);
        return false;
    }
    return true;
}

void cas_acl_describe(const struct cas *c, json_t *to)
{
    json_t *revoked = json_array();

    for (uint32_t i = 0; i < c->clients.n && json_array_size(revoked) < CAS_REVOKED_LISTED_MAX;
         i++) {
        if (c->clients.record[i].is_revoked) {
            (void)json_array_append_new(revoked, json_string(c->clients.record[i].name));
        }
    }
    (void)json_object_set_new(to, "revoked", revoked);
    field_set_unsigned(to, "acl", c->clients.version);
    (void)cas_floor_describe(c, to);
}

static bool is_user(const struct cas_record *r)
{
    return r->has_rules || r->password_hash[0] != '\0';
}

bool cas_acl_needs_gateway_client(const struct cas *c)
{
    for (uint32_t i = 0; i < c->clients.n; i++) {
        if (is_user(&c->clients.record[i])) {
            return true;
        }
    }
    return c->policy->access_log.bytes != 0;
}

enum cas_acl_reader cas_acl_reader_of(bool knows_denials, bool knows_access_log)
{
    if (!knows_denials) {
        return CAS_ACL_GATEWAY_0_3;
    }
    return knows_access_log ? CAS_ACL_GATEWAY : CAS_ACL_GATEWAY_0_6;
}

static bool is_old_gateway(enum cas_acl_reader reader)
{
    return reader == CAS_ACL_GATEWAY_0_3 || reader == CAS_ACL_GATEWAY_0_6;
}

/* LOG-3: a gateway that cannot write the access log must serve nobody while that is on. */
static bool would_bypass_log(const struct cas *c, enum cas_acl_reader reader)
{
    return is_old_gateway(reader) && c->policy->access_log.bytes != 0;
}

/* An old gateway could not parse the right `audit`, so its holders count as revoked there. */
static bool is_unreadable(const struct access *rules, enum cas_acl_reader reader)
{
    return is_old_gateway(reader) && access_has_audit(rules);
}

static json_t *role_json(const struct access *rules, enum cas_acl_reader reader)
{
    return is_unreadable(rules, reader) ? json_pack("[s]", "status:") : cas_rules_json(rules);
}

/* Nodes get only the size, which they reserve (LOG-9). Returns 0, or -1 without memory. */
static int add_log_settings(const struct cas *c, enum cas_acl_reader reader, json_t *list)
{
    const struct access_log_settings *log = &c->policy->access_log;
    json_t *keys;

    if (is_old_gateway(reader) || log->bytes == 0) {
        return 0;
    }
    keys = reader == CAS_ACL_GATEWAY ? cas_rules_json(&log->keys) : json_array();
    return json_object_set_new(
        list, "access_log", json_pack("{s:I,s:o}", "size", (json_int_t)log->bytes, "keys", keys));
}

/* ACL-14. The owner restores, and gateways hold their users back themselves. */
static bool is_held(const struct cas *c, const struct cas_record *r, enum cas_acl_reader reader)
{
    return c->clients.is_paused && reader < CAS_ACL_GATEWAY_0_6 &&
           (reader != CAS_ACL_NODE || !(r->is_gateway || strcmp(r->name, CAS_OWNER_CLIENT) == 0 ||
                                        strcmp(r->name, CAS_BACKUP_CLIENT) == 0));
}

/* An entry that lacked a part would permit more, so the result is NULL unless it is complete. */
static json_t *entry_of(const struct cas *c, const char *name, bool with_roles,
                        enum cas_acl_reader reader)
{
    const struct cas_client *listed = cas_policy_find_client(c->policy, name);
    const struct cas_record r = cas_record_of(c, name);
    struct access rules;
    const enum cas_rules_source source = cas_rules_of(c, name, &rules);
    json_t *e;

    /* The commands of the owner must not lose their client by an edit of the policy. */
    if (r.is_revoked || (reader == CAS_ACL_GATEWAY_0_3 && r.deny[0] != '\0') ||
        would_bypass_log(c, reader) || is_unreadable(&rules, reader) ||
        (source == CAS_RULES_NONE && strcmp(name, CAS_OWNER_CLIENT) != 0)) {
        return json_pack("{s:b}", "revoked", true);
    }
    if (is_held(c, &r, reader)) {
        e = json_pack("{s:[s]}", "may", "status:");
    } else if (source == CAS_RULES_POLICY && with_roles && listed->role != CAS_NO_CLIENT_ROLE) {
        e = json_pack("{s:I}", "role", (json_int_t)listed->role);
    } else if (source == CAS_RULES_POLICY || source == CAS_RULES_OWN) {
        e = json_pack("{s:o}", "may", cas_rules_json(&rules));
    } else {
        e = json_object();
    }
    if ((r.since != 0 && json_object_set_new(e, "since", json_integer((json_int_t)r.since)) != 0) ||
        (r.is_gateway && json_object_set_new(e, "gateway", json_true()) != 0) ||
        (reader >= CAS_ACL_GATEWAY_0_6 && r.deny[0] != '\0' &&
         json_object_set_new(e, "deny", json_string(r.deny)) != 0) ||
        (reader >= CAS_ACL_GATEWAY_0_6 && r.timeout_ms != 0 &&
         json_object_set_new(e, "timeout_ms", json_integer(r.timeout_ms)) != 0)) {
        json_decref(e);
        return NULL;
    }
    return e;
}

json_t *cas_acl_json(const struct cas *c, enum cas_acl_reader reader)
{
    const bool with_users = reader != CAS_ACL_NODE, is_paused = c->clients.is_paused;
    const uint64_t now_s = cas_clock_dated(&c->clock);
    const struct cas_policy *p = c->policy;
    const bool is_closed =
        p->clients_n > 0 || (is_paused && !with_users) || would_bypass_log(c, reader);
    json_t *roles = json_array(), *clients = json_object();
    json_t *users = with_users ? json_object() : NULL, *list;
    int failed =
        json_object_set_new(clients, CAS_OWNER_CLIENT, entry_of(c, CAS_OWNER_CLIENT, true, reader));

    for (uint32_t i = 0; i < p->client_roles_n; i++) {
        failed |= json_array_append_new(roles, role_json(&p->client_role[i].access, reader));
    }
    for (uint32_t i = 0; i < p->clients_n; i++) {
        const char *name = p->client[i].name;

        failed |= json_object_set_new(clients, name, entry_of(c, name, true, reader));
    }
    for (uint32_t i = 0; i < c->clients.n; i++) {
        const struct cas_record *r = &c->clients.record[i];

        if (r->is_revoked || r->since != 0 || is_user(r) || r->deny[0] != '\0' ||
            r->timeout_ms != 0 || r->is_gateway || is_paused) {
            failed |= json_object_set_new(clients, r->name, entry_of(c, r->name, true, reader));
        }
        if (with_users && is_user(r)) {
            failed |= json_object_set_new(users, r->name, json_string(r->password_hash));
        }
        if (with_users && r->former_until_s > now_s) {
            failed |= json_object_set_new(json_object_get(clients, r->name), "former",
                                          json_pack("{s:s,s:I}", "hash", r->former_hash, "for_s",
                                                    (json_int_t)(r->former_until_s - now_s)));
        }
    }
    list = json_pack("{s:I,s:b,s:b,s:o,s:o,s:o*}", "version", (json_int_t)c->clients.version,
                     "closed", is_closed, "paused", is_paused, "roles", roles, "clients", clients,
                     "users", users);
    if (failed != 0 || add_log_settings(c, reader, list) != 0 || !cas_floor_describe(c, list)) {
        json_decref(list);
        return NULL;
    }
    return list;
}

bool cas_acl_is_gateway(const struct cas *c, const struct identity_name *certificate)
{
    const struct cas_record *r = cas_record_find(c, certificate->client);
    const char *name = certificate->client;

    if (cas_is_revoked(c, name) || is_replaced(c, certificate) ||
        certificate->gateway_version != 0) {
        return false;
    }
    return strcmp(name, CAS_OWNER_CLIENT) == 0 ||
           (r != NULL && r->is_gateway &&
            cas_rules_of(c, name, &(struct access){0}) != CAS_RULES_NONE);
}

/* BAK-21: any client may learn whether a backup's signer is revoked, and nothing else about it. The
 * certificates of attested backups are replaced at each upgrade (ROS-7), and their keys have never
 * left the program, so earlier backups stay valid. */
static void answer_about_signer(struct cas_turn *t, const char *name)
{
    const struct cas_record r = cas_record_of(t->c, name);
    const bool is_unlisted = strcmp(name, CAS_OWNER_CLIENT) != 0 &&
                             cas_rules_of(t->c, name, &(struct access){0}) == CAS_RULES_NONE;
    const bool is_attested =
        strcmp(name, CAS_BACKUP_CLIENT) == 0 && cas_backup_needs_attestation(t->c);

    cas_answer(t, 200,
               json_pack("{s:{s:{s:b,s:I}}}", "clients", name, "revoked",
                         r.is_revoked || is_unlisted, "since",
                         (json_int_t)(is_attested ? 0 : r.since)));
}

/* A revoked key gets its own entry too: a gateway that holds it must learn to refuse its copies. */
void cas_on_acl(struct cas_turn *t)
{
    const struct cas *c = t->c;
    const enum cas_acl_reader reader = cas_acl_reader_of(strstr(t->r->query, "deny=1") != NULL,
                                                         strstr(t->r->query, "log=1") != NULL);
    const char *signer = strstr(t->r->query, "signer=");

    if (signer != nullptr) {
        signer += strlen("signer=");
        if (cas_is_current(t) && cas_name_is_valid(t, signer)) {
            answer_about_signer(t, signer);
        }
    } else if (!t->has_name || t->name.role != ROLE_CLIENT) {
        if (!cas_is_current(t)) {
            return;
        }
        if (t->name.role != ROLE_REPLICA) {
            cas_refuse(t, 403, "ROLE", "a LAS has no use for the access list");
            return;
        }
        cas_answer(t, 200, cas_acl_json(c, CAS_ACL_NODE));
    } else if (cas_acl_is_gateway(c, &t->name)) {
        cas_answer(t, 200, cas_acl_json(c, reader));
    } else {
        cas_answer(t, 200,
                   json_pack("{s:I,s:b,s:{s:o}}", "version", (json_int_t)c->clients.version,
                             "paused", c->clients.is_paused, "clients", t->name.client,
                             entry_of(c, t->name.client, false, reader)));
    }
}

bool cas_is_current(struct cas_turn *t)
{
    const struct cluster *cluster = &t->c->cluster;

    /* A replica out of date is still the process that has the incarnation: we were away for too
     * long, and it cannot prove itself again (CAS-33). */
    if (!t->has_name && !(t->is_late && t->name.role == ROLE_REPLICA)) {
        cas_refuse(t, 403, "CERTIFICATE",
                   "an old certificate, or one of somebody else's CA: it must "
                   "be issued here and in date");
        return false;
    }
    if (t->name.role != ROLE_REPLICA) {
        return cas_acl_admits(t);
    }
    for (uint32_t i = 0; i < cluster->members_n; i++) {
        if (cluster->members[i].node == t->name.node &&
            cluster->members[i].incarnation == t->name.incarnation) {
            return true;
        }
    }
    cas_refuse(t, 403, "OLD_CERTIFICATE",
               "an old certificate: incarnation %u of node %u is no member of epoch %llu",
               t->name.incarnation, t->name.node, (unsigned long long)cluster->epoch);
    return false;
}

bool cas_name_is_valid(struct cas_turn *t, const char *name)
{
    if (!identity_is_name(name)) {
        cas_refuse(t, 400, "USAGE", "'%.64s' is no name of a client: " IDENTITY_NAME_RULE, name);
    }
    return identity_is_name(name);
}

bool cas_name_may_log_in(struct cas_turn *t, const char *name, struct access *ret)
{
    if (!cas_name_is_valid(t, name)) {
        return false;
    }
    if (cas_is_revoked(t->c, name)) {
        cas_refuse(t, 403, "CLIENT",
                   "'%s' is revoked; the owner can bring the name back with 'avocado client add'",
                   name);
        return false;
    }
    if (cas_rules_of(t->c, name, ret) == CAS_RULES_NONE) {
        cas_refuse(t, 403, "CLIENT",
                   "the policy names no client '%s'; the owner adds one with 'avocado client add'",
                   name);
        return false;
    }
    return true;
}
