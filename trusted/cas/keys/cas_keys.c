// SPDX-License-Identifier: Apache-2.0
/* The row meta/keys, what is told of it, and the rotation of the owner's key (CAS-46). */
#include "trusted/cas/cas_internal.h"

#include "trusted/cas/recovery/cas_pack.h"

json_t *cas_keys_copy(const struct cas *c)
{
    return c->keys == NULL ? json_object() : json_deep_copy(c->keys);
}

bool cas_keys_commit(struct cas_turn *t, json_t *next, struct cas_batch *b)
{
    b->failed |= next == NULL;
    cas_batch_put(b, "meta", "keys", json_incref(next));
    if (!cas_commit(t, b)) {
        json_decref(next);
        return false;
    }
    json_decref(t->c->keys);
    t->c->keys = next;
    return true;
}

bool cas_keys_append(json_t *row, const char *list, json_t *item, size_t max)
{
    if (json_object_get(row, list) == NULL) {
        (void)json_object_set_new(row, list, json_array());
    }
    if (json_array_size(json_object_get(row, list)) == max) {
        (void)json_array_remove(json_object_get(row, list), 0);
    }
    return json_array_append_new(json_object_get(row, list), item) == 0;
}

/* Holders who have to agree on a recovery must not each open a backup. */
void cas_keys_set_recipients(json_t *row, const char *holders_pem, uint32_t need)
{
    (void)json_object_del(row, "recipients");
    if (need == 1 && strlen(holders_pem) <= CAS_PACK_MAX &&
        strstr(holders_pem, "PRIVATE KEY") == NULL) {
        (void)json_object_set_new(row, "recipients", json_string(holders_pem));
    }
}

void cas_on_recipients(struct cas_turn *t)
{
    if (!cas_is_current(t)) {
        return;
    }
    if (json_object_get(t->c->keys, "recipients") == NULL) {
        cas_refuse(t, 409, "POLICY", "the CAS knows no key that may open backups alone");
        return;
    }
    cas_answer(t, 200, json_pack("{s:O}", "keys", json_object_get(t->c->keys, "recipients")));
}

/* Those that are heard, and whose capsule is under a former root key. */
static uint32_t nodes_behind_root(const struct cas *c)
{
    uint32_t n = 0;

    for (const struct cas_claim *m = c->claim; m < c->claim + c->claims_n; m++) {
        n += m->shown_version < field_unsigned(c->keys, "root_version") && !cas_is_quiet(c, m);
    }
    return n;
}

void cas_keys_describe(struct cas *c, json_t *to)
{
    json_t *keys = json_pack(
        "{s:I,s:I,s:b}", "owner_at", (json_int_t)field_number(c->keys, "owner_at"), "root_at",
        (json_int_t)field_number(c->keys, "root_at"), "root_wanted", cas_root_is_wanted(c));

    field_set_unsigned(keys, "root_nodes_behind", nodes_behind_root(c));
    cas_ca_describe(c, keys);
    (void)json_object_set_new(to, "rotation", keys);
}

/* Health for the owner alone, so that it also tells whether a key is the owner's. */
void cas_on_keys(struct cas_turn *t)
{
    if (cas_is_owner(t)) {
        cas_on_health(t);
        field_set_unsigned(t->to->body, "invites", t->c->fleet.invites_n);
    }
}

void cas_on_owner(struct cas_turn *t)
{
    uint8_t hash[EVIDENCE_KEY_HASH_LEN];
    char hex[2 * EVIDENCE_KEY_HASH_LEN + 1];
    struct cas_batch b;
    EVP_PKEY *key;
    json_t *next;

    if (!cas_is_owner(t) || (key = cas_read_key(t)) == NULL) {
        return;
    }
    if (t->c->cluster.level < LEVEL_0_2) { /* LVL-8: this row holds others. */
        cas_refuse(t, 409, "LEVEL",
                   "the cluster may still go back to release 0.1; finish the upgrade first");
    } else if (EVP_PKEY_is_a(key, "EC") != 1 || !cas_hash_key(key, hash) ||
               memcmp(hash, t->c->owner_hash, sizeof(hash)) == 0) {
        cas_refuse(t, 400, "USAGE", "the owner's next key must be an EC key, and another one");
    } else {
        (void)hex_encode(hash, sizeof(hash), hex);
        next = cas_keys_copy(t->c);
        field_set_unsigned(next, "owner_at", t->c->clock.time_s);
        cas_batch_start(t->c, &b);
        cas_batch_put(&b, "meta", "owner", json_pack("{s:s}", "key", hex));
        cas_batch_audit(&b, t->r->now_s, "owner", "owner", "the owner's key is %.16s", hex);
        if (cas_keys_commit(t, next, &b)) {
            memcpy(t->c->owner_hash, hash, sizeof(hash));
            cas_on_health(t);
        }
    }
    EVP_PKEY_free(key);
}
