// SPDX-License-Identifier: Apache-2.0
/* New recovery keys, and with them a new root key, which the former ones do not open. QRM-28 */
#include "trusted/cas/cas_internal.h"

#include "trusted/cas/recovery/cas_pack.h"
#include "trusted/crypto/entropy.h"

static const char superseded[] = "superseded";

bool cas_root_is_superseded(const struct secret *root, const json_t *boxes)
{
    bool is = false;

    for (size_t i = 0; root != NULL && i < CAS_FORMER_ROOTS_MAX; i++) {
        json_t *content = cas_box_open(root, superseded, json_array_get(boxes, i));

        is = is || content != NULL;
        json_decref(content);
    }
    return is;
}

static void put_rows(struct cas *c, json_t *keys, json_t *pack, uint64_t now_s, struct cas_batch *b)
{
    const json_t *wanted = json_object_get(c->keys, "wanted");

    b->failed |= !cas_keys_append(keys, superseded,
                                  cas_box_seal(cas_store_key(c->store), superseded, json_true()),
                                  CAS_FORMER_ROOTS_MAX);
    field_set_unsigned(keys, "root_at", c->clock.time_s > now_s ? c->clock.time_s : now_s);
    field_set_unsigned(keys, "root_version", cas_store_version(c->store) + 1);
    cas_keys_set_recipients(keys, field_text(wanted, "keys"), cas_number(pack, "need"),
                            field_text(wanted, "recipients"));
    (void)json_object_del(keys, "wanted");
    cas_batch_put(b, "meta", "keys", json_incref(keys));
    cas_batch_put(b, "meta", "pack", json_incref(pack));
    cas_batch_audit(b, now_s, "root", "cas",
                    "the state has a new root key, which %u of %zu recovery keys open",
                    cas_number(pack, "need"), json_array_size(json_object_get(pack, "holders")));
    /* QRM-9: this state is a quorum by itself, so the group that grows from it needs a new pact. */
    if (cas_seats_taken(&c->seats) != 0) {
        c->seats.pact = (struct cas_id){{0}};
        c->seats.is_bound = false;
        cas_seats_put(b, &c->seats);
    }
}

enum err cas_root_rotate(struct cas *c, uint64_t now_s, struct explain *why)
{
    const json_t *wanted = json_object_get(c->keys, "wanted");
    json_t *keys = cas_keys_copy(c), *pack = NULL;
    struct cas_batch b;
    SECRET_LOCAL root;
    enum err err;

    entropy_fill(root.b, sizeof(root.b));
    cas_batch_start(c, &b);
    err = cas_pack_make(&root, field_text(wanted, "keys"), cas_number(wanted, "need"), &pack, why);
    if (err == OK) {
        put_rows(c, keys, pack, now_s, &b);
        err = cas_store_rekey(c->store, &root, why);
    }
    if (err == OK) {
        err = cas_batch_commit(c, &b, why);
    } else {
        cas_batch_free(&b);
    }
    json_decref(c->keys);
    json_decref(c->pack);
    c->keys = keys;
    c->pack = pack;
    if (err != OK) {
        c->broken = true;
        c->broken_why = *why;
    }
    return err;
}

/* The order is stored, and carried out once no other member counts. */
void cas_on_root(struct cas_turn *t)
{
    const uint32_t need = cas_number(t->body, "need");
    json_t *pack = NULL, *next;
    struct explain why;
    struct cas_batch b;
    const char *pem;

    if (!cas_is_owner(t) || !cas_may_share_root(t) || (pem = cas_text(t, "keys")) == NULL ||
        !cas_keys_check_recipients(t)) {
        return;
    }
    explain(&why, "the keys have more than %d bytes", CAS_PACK_MAX);
    if (strlen(pem) > CAS_PACK_MAX ||
        cas_pack_make(cas_store_key(t->c->store), pem, need, &pack, &why) != OK) {
        cas_refuse(t, 400, "USAGE", "%s", why.text);
        return;
    }
    json_decref(pack);
    next = cas_keys_copy(t->c);
    cas_batch_start(t->c, &b);
    b.failed |=
        json_object_set_new(next, "wanted",
                            json_pack("{s:s,s:i,s:O*}", "keys", pem, "need", (int)need,
                                      "recipients", json_object_get(t->body, "recipients"))) != 0;
    cas_batch_audit(&b, t->r->now_s, "root", "owner", "new recovery keys are wanted");
    if (cas_keys_commit(t, next, &b)) {
        cas_root_advance(t);
        cas_on_health(t);
    }
}

void cas_root_advance(struct cas_turn *t)
{
    struct explain why;

    if (cas_root_is_wanted(t->c) && cas_seats_taken(&t->c->seats) == 0) {
        (void)cas_root_rotate(t->c, t->r->now_s, &why); /* cas_handle tells of a broken CAS. */
    }
}
