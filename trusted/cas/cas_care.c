// SPDX-License-Identifier: Apache-2.0
/* TXN-18: what members report about abandoned transactions, and the resolver's certificate. */
#include "trusted/cas/cas_internal.h"

void cas_care_hear(const struct cas_turn *t)
{
    t->c->care.has_records |= json_is_true(json_object_get(t->body, "has_records"));
    t->c->care.is_blocked |= json_is_true(json_object_get(t->body, "is_blocked"));
}

struct cas_care cas_take_care(struct cas *c)
{
    const struct cas_care care = c->care;

    c->care = (struct cas_care){0};
    return care;
}

const struct cluster *cas_cluster(const struct cas *c)
{
    return &c->cluster;
}

enum err cas_resolver_credentials(const struct cas *c, uint64_t now_s, struct pki_pair *ret,
                                  struct explain *why)
{
    struct identity_name name = {.role = ROLE_CLIENT,
                                 .client = IDENTITY_RESOLVER_CLIENT,
                                 .acl_version = CAS_ACL_EXEMPT,
                                 .is_client_only = true};

    memcpy(name.cluster, c->cluster.id, sizeof(name.cluster));
    TRY(access_add(&name.access, "write,scan:"));
    return pki_issue(&c->ca, &name, now_s, 1, ret, why);
}
