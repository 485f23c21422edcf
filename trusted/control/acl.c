// SPDX-License-Identifier: Apache-2.0
#include "trusted/control/acl.h"

#include <stdlib.h>
#include <string.h>

void acl_free(struct acl *l)
{
    if (l != NULL) {
        free(l->entries);
        free(l->rules);
        free(l);
    }
}

static int compare_name(const void *name, const void *entry)
{
    return strcmp(name, ((const struct acl_entry *)entry)->name);
}

const struct acl_entry *acl_find(const struct acl *l, const char *name)
{
    return l == NULL || l->entries_n == 0
               ? NULL
               : bsearch(name, l->entries, l->entries_n, sizeof(*l->entries), compare_name);
}

const char *acl_judge(const struct acl *l, const struct identity_name *client, struct access *ret)
{
    const struct acl_entry *e = acl_find(l, client->client);

    *ret = client->access;
    if (l == NULL || client->acl_version > l->version) {
        return NULL;
    }
    if (e == NULL) {
        return l->is_closed ? "the policy does not name this client; ask the cluster's owner"
                            : NULL;
    }
    if (e->is_revoked) {
        return "its name is revoked; ask the cluster's owner";
    }
    if (client->acl_version < e->since) {
        return "its key is revoked; log in again with a new invite from the cluster's owner";
    }
    if (e->rules != NULL) {
        *ret = *e->rules;
    }
    return NULL;
}

enum log_access acl_log_access(const struct acl *l, const struct identity_name *client,
                               bool runs_gateway)
{
    const struct acl_entry *e = acl_find(l, client->client);
    const bool is_owner = strcmp(client->client, "owner") == 0;
    struct access rules;

    if (runs_gateway &&
        (client->gateway_version != 0 || is_owner || (e != NULL && e->is_gateway))) {
        return LOG_ACCESS_WRITE;
    }
    (void)acl_judge(l, client, &rules);
    return access_has_audit(&rules) || (is_owner && rules.rules_n == 0) ? LOG_ACCESS_READ
                                                                        : LOG_ACCESS_NONE;
}
