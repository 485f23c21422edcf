// SPDX-License-Identifier: Apache-2.0
/* The row meta/keys, what is told of it, and the rotation of the owner's key (CAS-46). */
#include "trusted/cas/cas_internal.h"

#include "trusted/cas/recovery/cas_pack.h"
#include "trusted/pki/wrap.h"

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

static bool may_be_shown(const char *pem)
{
    return strlen(pem) <= CAS_PACK_MAX && strstr(pem, "PRIVATE KEY") == nullptr;
}

/* Holders who have to agree on a recovery must not each open a backup. */
void cas_keys_set_recipients(json_t *row, const char *holders_pem, uint32_t need,
                             const char *own_pem)
{
    const char *pem = own_pem[0] == '\0' && need == 1 ? holders_pem : own_pem;

    (void)json_object_del(row, "recipients");
    if (pem[0] != '\0' && may_be_shown(pem)) {
        (void)json_object_set_new(row, "recipients", json_string(pem));
    }
}

bool cas_keys_check_recipients(struct cas_turn *t)
{
    const char *pem = field_text(t->body, "recipients");
    struct wrap_keys keys = {};
    struct explain why;
    const bool good =
        json_object_get(t->body, "recipients") == nullptr ||
        (may_be_shown(pem) &&
         wrap_read_public((struct bytes){(const uint8_t *)pem, strlen(pem)}, &keys, &why) == OK);

    wrap_keys_free(&keys);
    if (!good) {
        cas_refuse(t, 400, "USAGE", "'recipients' must be public keys in PEM, of at most %d bytes",
                   CAS_PACK_MAX);
    }
    return good;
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

bool cas_root_is_wanted(const struct cas *c)
{
    return json_object_get(c->keys, "wanted") != NULL;
}
