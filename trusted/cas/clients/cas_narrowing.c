// SPDX-License-Identifier: Apache-2.0
/*
 * Whether a change takes access away from anybody (ACL-17). Only such a change stops the gateways
 * that miss it. In doubt a change counts as one.
 */
#include "trusted/cas/cas_internal.h"

static bool keeps_rights(const struct access *before, const struct access *after)
{
    const uint8_t *prefix = before->prefix;

    if (before->rules_n == 0) {
        return after->rules_n == 0;
    }
    for (const struct access_rule *r = before->rule; r < before->rule + before->rules_n; r++) {
        if (access_lacks_key(after, r->rights, (struct bytes){prefix, r->prefix_n}) != 0) {
            return false;
        }
        prefix += r->prefix_n;
    }
    return true;
}

enum cas_acl_change cas_change_of_record(const struct cas *c, const struct cas_record *next)
{
    const struct cas_record now = cas_record_of(c, next->name);
    struct access rules;

    if (next->is_revoked) {
        return CAS_ACL_NARROWS;
    }
    if (now.is_revoked || cas_rules_of(c, next->name, &rules) == CAS_RULES_NONE) {
        return CAS_ACL_WIDENS; /* The name was refused. */
    }
    if (next->since != now.since || next->former_until_s < now.former_until_s ||
        (now.is_gateway && !next->is_gateway) ||
        (now.password_hash[0] != '\0' && strcmp(now.password_hash, next->password_hash) != 0)) {
        return CAS_ACL_NARROWS;
    }
    if (!cas_record_is_added(&now) && now.until_s < c->clock.time_s &&
        !cas_policy_mentions(c->policy, next->name)) {
        return CAS_ACL_WIDENS; /* Nobody holds the name. */
    }
    if ((next->deny[0] != '\0' && strcmp(now.deny, next->deny) != 0) ||
        (next->has_rules && !keeps_rights(&rules, &next->rules))) {
        return CAS_ACL_NARROWS;
    }
    return CAS_ACL_WIDENS;
}

static bool keeps_clients(const struct cas_policy *now, const struct cas_policy *next)
{
    if (now->clients_n == 0) { /* Every name was admitted. */
        return next->clients_n == 0;
    }
    for (uint32_t i = 0; i < now->clients_n; i++) {
        struct access before, after;

        if (!cas_policy_client(now, now->client[i].name, &before) ||
            !cas_policy_client(next, now->client[i].name, &after) ||
            !keeps_rights(&before, &after)) {
            return false;
        }
    }
    return true;
}

static bool has_user(const struct gateway_users *g, const struct gateway_user *user)
{
    for (const struct gateway_user *u = g->users; u < g->users + g->users_n; u++) {
        if (strcmp(u->name, user->name) == 0 && strcmp(u->client, user->client) == 0 &&
            strcmp(u->password_hash, user->password_hash) == 0) {
            return true;
        }
    }
    return false;
}

static bool has_host(const struct gateway_users *g, const char *host)
{
    for (uint32_t i = 0; i < g->hosts_n; i++) {
        if (strcmp(g->hosts[i], host) == 0) {
            return true;
        }
    }
    return false;
}

/* LOG-3: a gateway that missed this change would serve without recording. */
static bool records_more(const struct access_log_settings *now,
                         const struct access_log_settings *next)
{
    return next->bytes != 0 &&
           (now->bytes == 0 || memcmp(&now->keys, &next->keys, sizeof(now->keys)) != 0);
}

enum cas_acl_change cas_change_of_policy(const struct cas *c, const struct cas_policy *next)
{
    const struct gateway_users *before = &c->policy->gateway, *after = &next->gateway;

    for (uint32_t i = 0; i < before->hosts_n; i++) {
        if (!has_host(after, before->hosts[i])) {
            return CAS_ACL_EXPELS;
        }
    }
    if (before->port != 0 && after->port == 0) {
        return CAS_ACL_EXPELS;
    }
    for (uint32_t i = 0; i < before->users_n; i++) {
        if (!has_user(after, &before->users[i])) {
            return CAS_ACL_NARROWS;
        }
    }
    if ((before->certificates_optional && !after->certificates_optional) ||
        !keeps_clients(c->policy, next) ||
        records_more(&c->policy->access_log, &next->access_log)) {
        return CAS_ACL_NARROWS;
    }
    return CAS_ACL_WIDENS;
}
