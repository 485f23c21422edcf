// SPDX-License-Identifier: Apache-2.0
/*
 * Keeps one Redis CA for each CA that the cluster trusts (GW-52). They are stored, so that every
 * member hands out the same file, also after a recovery.
 */
#include "trusted/cas/cas_internal.h"

#include "trusted/pki/pki_redis_ca.h"

#include <stdlib.h>

enum { ID_BYTES = 16 };

static const char *id_of(const char *ca_pem, char to[static 2 * ID_BYTES + 1])
{
    uint8_t hash[SHA256_LEN];

    sha256(&(struct bytes){(const uint8_t *)ca_pem, strlen(ca_pem)}, 1, hash);
    (void)hex_encode(hash, ID_BYTES, to);
    return to;
}

/* NULL if that CA has none, or if `ca_pem` is NULL. */
static json_t *find(const json_t *keys, const char *ca_pem)
{
    char id[2 * ID_BYTES + 1];

    if (ca_pem == NULL) {
        return NULL;
    }
    return json_object_get(json_object_get(keys, "redis_cas"), id_of(ca_pem, id));
}

static bool find_or_make(const json_t *keys, const char *ca_pem, json_t *to)
{
    json_t *entry = json_incref(find(keys, ca_pem));
    char id[2 * ID_BYTES + 1];
    struct pki_redis_ca made;
    struct explain why;

    if (entry == NULL && pki_redis_ca_make(ca_pem, &made, &why) == OK) {
        entry = json_pack("{s:s,s:s}", "root", made.root_pem, "cross", made.cross_pem);
        free(made.root_pem);
        free(made.cross_pem);
    }
    return json_object_set_new(to, id_of(ca_pem, id), entry) == 0;
}

bool cas_redis_ca_update(json_t *keys, const char *ca_pem, const char *other_pem)
{
    json_t *next = json_object();
    const bool good = find_or_make(keys, ca_pem, next) &&
                      (other_pem == NULL || find_or_make(keys, other_pem, next));

    return json_object_set_new(keys, "redis_cas", next) == 0 && good;
}

bool cas_redis_ca_ensure(struct cas_turn *t)
{
    struct cas *c = t->c;
    struct cas_batch b;
    json_t *keys;

    if (json_object_get(c->keys, "redis_cas") != NULL) {
        return true;
    }
    keys = cas_keys_copy(c);
    cas_batch_start(c, &b);
    b.failed = !cas_redis_ca_update(keys, c->ca.cert_pem, c->ca_other.cert_pem);
    cas_batch_audit(&b, t->r->now_s, "ca", "cas", "Redis clients have a CA of their own");
    return cas_keys_commit(t, keys, &b);
}

const char *cas_redis_ca_cross(const struct cas *c)
{
    return field_text(find(c->keys, c->ca.cert_pem), "cross");
}

void cas_add_redis_ca(const struct cas *c, json_t *to)
{
    const json_t *present = find(c->keys, c->ca.cert_pem);

    if (present != NULL) {
        (void)json_object_set_new(
            to, "redis_ca",
            json_sprintf("%s%s", field_text(present, "root"),
                         field_text(find(c->keys, c->ca_other.cert_pem), "root")));
    }
}
