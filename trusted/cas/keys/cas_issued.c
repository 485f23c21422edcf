// SPDX-License-Identifier: Apache-2.0
/*
 * The keys of clients that hold a certificate, so that a client that has missed a rotation of the
 * CA can still renew (CAS-45). The retired CA's signature proves nothing: its key may be stolen.
 * Rows are issued/<hash of key and name> = [end of the certificate, version of the access list],
 * followed by whether the certificate is only for TLS clients, and by `true` if it is the owner's.
 */
#include "trusted/cas/cas_internal.h"

#include <stdio.h>

enum { REMOVED_MAX = 4 }; /* with each certificate: more than it adds */

static void make_id(const uint8_t key_hash[static EVIDENCE_KEY_HASH_LEN], const char *client,
                    char ret[static CAS_ISSUED_ID_LEN + 1])
{
    const struct bytes parts[] = {{key_hash, EVIDENCE_KEY_HASH_LEN},
                                  {(const uint8_t *)client, strlen(client)}};
    uint8_t hash[SHA256_LEN];

    sha256(parts, 2, hash);
    (void)hex_encode(hash, CAS_ISSUED_ID_LEN / 2, ret);
}

static uint64_t number_at(const json_t *row, size_t i)
{
    return (uint64_t)json_integer_value(json_array_get(row, i));
}

static bool is_client_only(const json_t *row)
{
    return json_is_true(json_array_get(row, 2));
}

/* A scheduled backup has a new key each time, and never renews it. */
void cas_issued_note(struct cas_turn *t, const struct identity_name *name, EVP_PKEY *key)
{
    uint8_t hash[EVIDENCE_KEY_HASH_LEN];

    if (strcmp(name->client, CAS_BACKUP_CLIENT) != 0 && cas_hash_key(key, hash)) {
        make_id(hash, name->client, t->issued.id);
        t->issued.until_s = cas_clock_dated(&t->c->clock) + t->c->policy->certificate_s;
        t->issued.acl_version = name->acl_version;
        t->issued.is_client_only = name->is_client_only;
        t->issued.is_owner = strcmp(name->client, CAS_OWNER_CLIENT) == 0;
    }
}

bool cas_issued_read(struct cas *c, const char *id, json_t *row)
{
    c->issued = c->issued == NULL ? json_object() : c->issued;
    return json_object_set(c->issued, id, row) == 0;
}

static void forget(struct cas *c, struct cas_batch *b, const char *id)
{
    cas_batch_put(b, "issued", id, NULL);
    (void)json_object_del(c->issued, id);
}

/* Forgets the certificate that ends first, if it has ended or the table is full. */
static bool forget_first(struct cas *c, struct cas_batch *b)
{
    char first[CAS_ROW_ID_LEN + 1] = "";
    uint64_t first_s = UINT64_MAX;
    const char *id;
    json_t *row;

    json_object_foreach(c->issued, id, row)
    {
        if (number_at(row, 0) < first_s) {
            first_s = number_at(row, 0);
            (void)snprintf(first, sizeof(first), "%s", id);
        }
    }
    if (first_s >= c->clock.time_s && json_object_size(c->issued) < CAS_ISSUED_MAX) {
        return false;
    }
    forget(c, b, first);
    return true;
}

/* Memory changes ahead of the commit, for a CAS whose commit fails ends. */
void cas_issued_put(struct cas_turn *t, struct cas_batch *b)
{
    char shown[CAS_ISSUED_ID_LEN + 1];
    struct cas *c = t->c;
    json_t *row;

    if (t->issued.id[0] == '\0') {
        return;
    }
    /* A key of a retired CA stays, because its holder may lose our answer and ask again. */
    make_id(t->key_hash, t->name.client, shown);
    if (!t->is_recognized && json_object_get(c->issued, shown) != NULL &&
        strcmp(shown, t->issued.id) != 0) {
        forget(c, b, shown);
    }
    for (int i = 0; i < REMOVED_MAX && forget_first(c, b); i++) {
    }
    row = json_pack("[I,I,b,o*]", (json_int_t)t->issued.until_s, (json_int_t)t->issued.acl_version,
                    t->issued.is_client_only, t->issued.is_owner ? json_true() : NULL);
    b->failed |= !cas_issued_read(c, t->issued.id, row);
    cas_batch_put(b, "issued", t->issued.id, row);
    t->issued.id[0] = '\0';
}

/* TLS has proven the key. Of the certificate only the name is read, which the row confirms. */
void cas_issued_recognize(struct cas_turn *t)
{
    char id[CAS_ISSUED_ID_LEN + 1];
    struct identity_name name;
    const json_t *row;

    if (!t->has_key || t->has_name || t->is_late || identity_name_of(t->r->peer, &name) != OK ||
        name.role != ROLE_CLIENT) {
        return;
    }
    make_id(t->key_hash, name.client, id);
    row = json_object_get(t->c->issued, id);
    if (number_at(row, 0) > t->c->clock.time_s) {
        t->name = (struct identity_name){.role = ROLE_CLIENT,
                                         .acl_version = number_at(row, 1),
                                         .is_client_only = is_client_only(row)};
        memcpy(t->name.client, name.client, sizeof(name.client));
        memcpy(t->name.cluster, t->c->cluster.id, CLUSTER_ID_LEN);
        t->has_name = t->is_recognized = true;
    }
}

/* The owner's client does not count, because it may run a real gateway anyway. */
uint64_t cas_issued_count_for_servers(const struct cas *c)
{
    uint64_t n = 0;
    const char *id;
    json_t *row;

    json_object_foreach(c->issued, id, row)
    {
        n += number_at(row, 0) > c->clock.time_s && !is_client_only(row) &&
             !json_is_true(json_array_get(row, 3));
    }
    return n;
}
