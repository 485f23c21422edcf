// SPDX-License-Identifier: Apache-2.0
/* Reads and replaces the head of a value without memory for the value. */
#include "trusted/store/store_core.h"

_Static_assert((int)VALUE_HEAD_LEN > (int)STORE_SMALL_MAX, "a value with a head lies outside");

static RESULT check_headed(const struct store_record *r)
{
    if ((r->value & STORE_HEADED) == 0) {
        return ERR_NOT_FOUND;
    }
    return (r->value & STORE_DAMAGED) != 0 ? ERR_INTEGRITY : OK;
}

static RESULT open_head(struct store *s, const struct store_record *r, struct bytes key,
                        struct value_head *ret)
{
    struct store_binding binding = store_binding_of(r, key);
    uint8_t head[VALUE_HEAD_LEN];

    TRY(store_seal_get_part(s->sealer, &binding, store_locate(s, r, &binding), 0,
                            (struct mbytes){head, sizeof(head)}));
    *ret = value_head_decode(head);
    return OK;
}

static RESULT note_damage(struct store *s, struct bytes key, const struct store_record *r)
{
    uint8_t *payload = store_index_seek(s->index, store_in_index(s, key), STORE_USE);

    if (payload == NULL) {
        return store_missing(s);
    }
    store_mark_damaged(s, key, payload, r);
    return ERR_INTEGRITY;
}

RESULT store_head_with(struct store *s, struct bytes key, enum hold_rule holds, struct tag *ret_tag,
                       struct value_head *ret)
{
    struct store_record r;

    if (store_is_held(s, key, false, holds)) {
        return ERR_HELD;
    }
    if (!store_index_find(s->index, store_in_index(s, key), &r)) {
        return store_missing(s);
    }
    TRY(check_headed(&r));
    *ret_tag = store_tag_of(&r);
    return open_head(s, &r, key, ret) == OK ? OK : note_damage(s, key, &r);
}

RESULT store_tail(struct store *s, struct bytes key, struct mbytes to)
{
    struct store_binding binding;
    struct store_record r;

    if (!store_index_find(s->index, store_in_index(s, key), &r)) {
        return store_missing(s);
    }
    TRY(check_headed(&r));
    binding = store_binding_of(&r, key);
    if (store_seal_get_part(s->sealer, &binding, store_locate(s, &r, &binding),
                            binding.value_len - (uint32_t)to.n, to) != OK) {
        return note_damage(s, key, &r);
    }
    return OK;
}

RESULT store_walk_head(struct store *s, struct store_walk *w, struct value_head *ret)
{
    uint8_t *payload = store_index_here(s->index);
    struct store_record r = store_record_load(payload);

    TRY(check_headed(&r));
    if (open_head(s, &r, w->key, ret) != OK) {
        store_mark_damaged(s, w->key, payload, &r);
        return ERR_INTEGRITY;
    }
    return OK;
}

RESULT store_set_head(struct store *s, struct bytes key, const struct value_head *head)
{
    uint8_t bytes[VALUE_HEAD_LEN];
    struct store_binding binding;
    struct store_record r;

    if (!store_index_find(s->index, store_in_index(s, key), &r)) {
        return store_missing(s);
    }
    TRY(check_headed(&r));
    value_head_encode(head, bytes);
    binding = store_binding_of(&r, key);
    binding.head = bytes;
    if (store_seal_again(s->sealer, &binding, store_padded(binding.value_len),
                         store_locate(s, &r, &binding)) != OK) {
        return note_damage(s, key, &r);
    }
    return OK;
}
