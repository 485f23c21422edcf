// SPDX-License-Identifier: Apache-2.0
/* The requests that list the keys of the CAS and replace the owner's key. */
#include "trusted/cas/cas_internal.h"

#include "os/json_field.h"

#include <string.h>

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
    if (EVP_PKEY_is_a(key, "EC") != 1 || !cas_hash_key(key, hash) ||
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
