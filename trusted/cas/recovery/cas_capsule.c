// SPDX-License-Identifier: Apache-2.0
/* What the CAS lays by for its own recovery: the pack (QRM-20), and a capsule with each node
 * (QRM-21, QRM-27). */
#include "trusted/cas/cas_internal.h"

#include "common/decimal.h"
#include "trusted/cas/recovery/cas_pack.h"

const json_t *cas_pack(const struct cas *c)
{
    return c->pack;
}

bool cas_may_share_root(struct cas_turn *t)
{
    if (t->c->self.hides_root) {
        cas_refuse(t, 409, "POLICY",
                   "this state was founded by release 0.1 under a key of the processor, which "
                   "must not leave it; restore a backup into a new cluster instead");
    }
    return !t->c->self.hides_root;
}

void cas_on_holders(struct cas_turn *t)
{
    uint32_t need = cas_number(t->body, "need");
    struct explain why;
    struct cas_batch b;
    json_t *pack = NULL, *keys;
    const char *pem;

    if (!cas_is_owner(t) || !cas_may_share_root(t) || (pem = cas_text(t, "keys")) == NULL ||
        !cas_keys_check_recipients(t)) {
        return;
    }
    if (cas_pack_make(cas_store_key(t->c->store), pem, need, &pack, &why) != OK) {
        cas_refuse(t, 400, "USAGE", "%s", why.text);
        return;
    }
    cas_batch_start(t->c, &b);
    cas_batch_put(&b, "meta", "pack", json_incref(pack));
    cas_batch_audit(&b, t->r->now_s, "holders", "owner", "%u of %zu recovery keys open the state",
                    need, json_array_size(json_object_get(pack, "holders")));
    keys = cas_keys_copy(t->c);
    cas_keys_set_recipients(keys, pem, need, field_text(t->body, "recipients"));
    if (cas_keys_commit(t, keys, &b)) {
        json_decref(t->c->pack);
        t->c->pack = json_incref(pack);
        cas_on_health(t);
    }
    json_decref(pack);
}

enum err cas_core_read(struct cas_store *store, json_t **ret, struct explain *why)
{
    json_t *core = json_pack("{s:I,s:{}}", "version", (json_int_t)cas_store_version(store), "rows");
    enum err err;

    explain(why, "out of memory");
    err = cas_store_read_core(store, cas_annex_enter, json_object_get(core, "rows"), why);
    if (err != OK) {
        json_decref(core);
        return err;
    }
    *ret = core;
    return OK;
}

static json_t *token_of(const struct ledger_key *disk_key)
{
    uint8_t token[SHA256_LEN];
    SECRET_LOCAL key;

    memcpy(key.b, disk_key->bytes, sizeof(key.b));
    kdf_expand(&key, "avocado disk witness", (struct mbytes){token, sizeof(token)});
    return cas_json_bytes((struct bytes){token, sizeof(token)});
}

static bool is_token_of(const json_t *token, const struct ledger_key *disk_key)
{
    json_t *ours = token_of(disk_key);
    const size_t n = json_string_length(ours);
    const bool is_equal = n > 0 && json_string_length(token) == n &&
                          CRYPTO_memcmp(json_string_value(token), json_string_value(ours), n) == 0;

    json_decref(ours);
    return is_equal;
}

/* DUR-41: a node that has not heard of its next key has the token of the former one. */
uint32_t cas_witness_of_token(const struct cas *c, const json_t *token)
{
    uint32_t incarnation = 0;

    for (const struct ledger_disk *d = c->disks.ledger.disk;
         d < c->disks.ledger.disk + c->disks.ledger.disks_n; d++) {
        if (is_token_of(token, &d->keys.present) || is_token_of(token, ledger_oldest_key(d))) {
            incarnation = d->incarnation;
        }
    }
    return incarnation;
}

void cas_capsule_attach(struct cas_turn *t)
{
    const char *at = strstr(t->r->query, "capsule=");
    struct cas *c = t->c;
    uint64_t version = cas_store_version(c->store);
    struct explain why;
    json_t *core = NULL;

    if (at == NULL || decimal_after(at, "capsule=") == version || !(t->has_name || t->is_late) ||
        t->name.role != ROLE_REPLICA || cas_find_claim(c, t->name.incarnation) == NULL) {
        return;
    }
    if (field_unsigned(c->capsule, "version") != version &&
        cas_core_read(c->store, &core, &why) == OK) {
        (void)json_object_update_new(core, cas_state_json(c->store));
        json_decref(c->capsule);
        c->capsule = json_pack("{s:I,s:O*,s:O*,s:o}", "version", (json_int_t)version, "pack",
                               c->pack, "superseded", json_object_get(c->keys, "superseded"), "box",
                               cas_box_seal(cas_store_key(c->store), "capsule", core));
        if (cas_requires_post_quantum(c)) { /* CTL-20: it counts before the box can be opened. */
            (void)json_object_set_new(c->capsule, "requires_post_quantum", json_true());
        }
        json_decref(core);
    }
    (void)json_object_set(t->to->body, "capsule", c->capsule);
    for (const struct ledger_disk *d = c->disks.ledger.disk;
         d < c->disks.ledger.disk + c->disks.ledger.disks_n; d++) {
        if (d->incarnation == t->name.incarnation) {
            (void)json_object_set_new(t->to->body, "disk_token", token_of(&d->keys.present));
        }
    }
}
