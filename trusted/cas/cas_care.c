// SPDX-License-Identifier: Apache-2.0
/* TXN-18: what members report about abandoned transactions, and the caretaker's certificate. */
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

RESULT cas_caretaker_identity(const struct cas *c, uint64_t now_s, struct identity **ret,
                              struct explain *why)
{
    struct identity_name name = {
        .role = ROLE_CLIENT, .client = "cas-caretaker", .acl_version = CAS_ACL_EXEMPT};
    struct pki_pair pair = {0};
    enum err err;

    memcpy(name.cluster, c->cluster.id, sizeof(name.cluster));
    TRY(access_add(&name.access, "write,scan:"));
    TRY(pki_issue(&c->ca, &name, now_s, 1, &pair, why));
    err = identity_from_pem(cas_ca_pem(c), pair.cert_pem, pair.key_pem, now_s, ret, why);
    pki_pair_free(&pair);
    return err;
}
