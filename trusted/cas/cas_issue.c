// SPDX-License-Identifier: Apache-2.0
/* What requests for a certificate share: the key, the certificate, and the public state. */
#include "trusted/cas/cas_internal.h"

#include <openssl/err.h>

#include <stdlib.h>
#include <string.h>

EVP_PKEY *cas_read_key(struct cas_turn *t)
{
    const char *text = cas_text(t, "key");
    const unsigned char *at = NULL;
    EVP_PKEY *key = NULL;
    uint8_t *der = NULL;
    size_t n = 0;

    if (text == NULL) {
        return NULL;
    }
    der = evidence_unbase64(text, strlen(text), &n);
    at = der;
    key = der == NULL ? NULL : d2i_PUBKEY(NULL, &at, (long)n);
    if (key != NULL && at != der + n) {
        EVP_PKEY_free(key);
        key = NULL;
    }
    free(der);
    ERR_clear_error();
    if (key == NULL) {
        cas_refuse(t, 400, "MALFORMED", "'key' is no SubjectPublicKeyInfo in base64");
    }
    return key;
}

/* False: this client's name is reserved, and the answer is given. */
static bool is_free_name(struct cas_turn *t, const char *client)
{
    if (strcmp(client, IDENTITY_GATEWAY_CLIENT) == 0 ||
        strcmp(client, IDENTITY_RESOLVER_CLIENT) == 0) {
        cas_refuse(t, 403, "CLIENT", "the cluster uses the name '%s' itself; choose another",
                   client);
        return false;
    }
    if (strcmp(client, CAS_BACKUP_CLIENT) == 0 && cas_backup_needs_attestation(t->c) &&
        !t->is_backup_reader) {
        cas_refuse(t, 403, "CLIENT",
                   "in this cluster only an attested avocado-backup is the client 'backup', so "
                   "that no host can read the data; see docs/operate/recovery.md");
        return false;
    }
    return true;
}

bool cas_issue(struct cas_turn *t, const struct identity_name *name, EVP_PKEY *key, json_t *to)
{
    return cas_issue_for(t, name, key, t->c->policy->certificate_s, to);
}

bool cas_issue_for(struct cas_turn *t, const struct identity_name *name, EVP_PKEY *key,
                   uint32_t lifetime_s, json_t *to)
{
    struct pki_dates dates = {cas_clock_dated(&t->c->clock), lifetime_s};
    struct identity_name stamped = *name;
    struct explain why = {0};
    char *pem = NULL;

    if (name->role != ROLE_REPLICA) { /* CTL-1 */
        stamped.is_client_only = true;
    }
    if (name->role == ROLE_CLIENT && name->acl_version != CAS_ACL_EXEMPT) {
        if (!is_free_name(t, name->client)) {
            return false;
        }
        stamped.acl_version = t->c->clients.version;
        if (name->gateway_version == 0) { /* A gateway's certificates are never renewed. */
            cas_issued_note(t, &stamped, key);
        }
    }
    if (to == NULL || pki_issue_for(&t->c->ca, &stamped, &dates, key, &pem, &why) != OK) {
        cas_refuse(t, 400, "CERTIFICATE", "%s", to == NULL ? "out of memory" : why.text);
        return false;
    }
    (void)json_object_set_new(to, "certificate", json_string(pem));
    (void)json_object_set_new(to, "renew_after_s", json_integer(lifetime_s / 2));
    free(pem);
    return true;
}

json_t *cas_public(const struct cas *c)
{
    uint8_t mark[CAS_MARK_LEN];
    char hex[2 * CAS_MARK_LEN + 1];
    json_t *all;

    cas_store_mark(c->store, mark);
    (void)hex_encode(mark, sizeof(mark), hex);
    all = json_pack("{s:s,s:I,s:b,s:s,s:s,s:I,s:I,s:I,s:s,s:i,s:I,s:I}", "ca", c->ca_bundle,
                    "ca_step", (json_int_t)c->ca_step.n, "ca_changes", c->ca_other.cert_pem != NULL,
                    "cluster", c->cluster_text, "signature", c->cluster_signature, "epoch",
                    (json_int_t)c->cluster.epoch, "policy", (json_int_t)c->policy->version,
                    "state_version", (json_int_t)cas_store_version(c->store), "state_mark", hex,
                    "look_s", (int)cas_poll_s(c), "time", (json_int_t)c->clock.time_s, "date",
                    (json_int_t)cas_clock_dated(&c->clock));
    cas_acl_describe(c, all);
    return all;
}
