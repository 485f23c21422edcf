// SPDX-License-Identifier: Apache-2.0
/*
 * The operator's key, QRM-37. An orchestrator such as the Helm chart's controller must add and
 * remove nodes, but runs on hosts that are not trusted. If the policy says `operator: yes`, each
 * member of the CAS gives its host this key, which is accepted for the requests below and no other.
 *
 * The key is derived from the root key, so it needs no state, and a new root key revokes it.
 */
#include "trusted/cas/cas_internal.h"

#include "os/json_field.h"
#include "trusted/crypto/kdf.h"

#include <openssl/x509.h>

enum { SCALAR_AT = 7, SCALAR_LEN = 32 };

EVP_PKEY *cas_operator_key(const struct cas *c)
{
    /* An ECPrivateKey of RFC 5915 on P-256. OpenSSL computes the public key, which it omits. */
    static const uint8_t head[SCALAR_AT] = {0x30, 0x31, 0x02, 0x01, 0x01, 0x04, SCALAR_LEN};
    static const uint8_t curve[] = {0xa0, 0x0a, 0x06, 0x08, 0x2a, 0x86,
                                    0x48, 0xce, 0x3d, 0x03, 0x01, 0x07};
    uint8_t der[SCALAR_AT + SCALAR_LEN + sizeof(curve)];
    const uint8_t *at = der;
    EVP_PKEY *key;

    if (c->policy == NULL || !c->policy->has_operator) {
        return NULL;
    }
    memcpy(der, head, sizeof(head));
    kdf_expand(cas_store_key(c->store), "avocado operator key",
               (struct mbytes){der + SCALAR_AT, SCALAR_LEN});
    der[SCALAR_AT] &= 0x7f; /* This keeps the scalar below the order of the curve. */
    memcpy(der + SCALAR_AT + SCALAR_LEN, curve, sizeof(curve));
    key = d2i_PrivateKey(EVP_PKEY_EC, NULL, &at, sizeof(der));
    wipe(der, sizeof(der));
    return key;
}

bool cas_shows_operator_key(const struct cas_turn *t)
{
    uint8_t hash[EVIDENCE_KEY_HASH_LEN];
    EVP_PKEY *key = t->has_key ? cas_operator_key(t->c) : NULL;
    const bool shows = cas_hash_key(key, hash) && memcmp(hash, t->key_hash, sizeof(hash)) == 0;

    EVP_PKEY_free(key);
    return shows;
}

/* An invite for machines only reserves a place. The replica there must still be attested. */
static bool is_about_machine_invites(const json_t *body)
{
    return !field_flag(body, "cas") && !field_flag(body, "clients") &&
           field_is(body, "client", "") && json_object_get(body, "platform") == NULL;
}

static bool is_operator_request(const struct cas_turn *t)
{
    if (strcmp(t->r->path, "/v1/invite") == 0) {
        return is_about_machine_invites(t->body);
    }
    if (strcmp(t->r->path, "/v1/member") == 0) {
        const char *key = field_is(t->body, "do", "estimate") ? "order" : "do";

        return field_is(t->body, key, "remove") || field_is(t->body, key, "cancel") ||
               field_is(t->body, key, "zone");
    }
    return strcmp(t->r->path, "/v1/members") == 0;
}

bool cas_operator_may(struct cas_turn *t)
{
    t->is_operator = is_operator_request(t) && cas_shows_operator_key(t);
    return t->is_operator;
}

const char *cas_actor(const struct cas_turn *t)
{
    return t->is_operator ? "operator" : "owner";
}
