// SPDX-License-Identifier: Apache-2.0
/* Reads the head of a value, and replaces its stopwatch, without memory for the value. The head
 * comes from the record if it can, and otherwise from its sealed copy or from a short value
 * (STORE-41). */
#include "trusted/store/store_core.h"

_Static_assert((int)VALUE_HEAD_LEN > (int)STORE_SMALL_MAX, "a value with a head lies outside");

static enum err check_headed(const struct store_record *r)
{
    if ((r->value & STORE_HEADED) == 0) {
        return ERR_NOT_FOUND;
    }
    return (r->value & STORE_DAMAGED) != 0 ? ERR_INTEGRITY : OK;
}

uint32_t store_lasting_bits(const uint8_t head[static VALUE_HEAD_LEN], size_t value_len)
{
    const struct value_head h = value_head_decode(head);

    if (h.ttl_ms != 0 || h.is_intent || h.was_absent || h.undone != 0 || h.kind > VALUE_KIND_MAX ||
        h.watch.ends_ms != UINT64_MAX || h.watch.heard_ms != 0 || h.watch.copy != 0 ||
        h.watch.witnesses != 0 || value_len > STORE_LASTING_LEN_MASK) {
        return 0;
    }
    return STORE_LASTING | (uint32_t)h.kind << STORE_LASTING_KIND_SHIFT;
}

enum err store_open_head(struct store *s, const struct store_record *r, struct bytes key,
                         struct value_head *ret)
{
    struct store_binding binding;
    const uint8_t *head;

    if (store_record_is_lasting(r)) {
        *ret = (struct value_head){
            .watch.ends_ms = UINT64_MAX,
            .kind = (uint8_t)(r->value >> STORE_LASTING_KIND_SHIFT & VALUE_KIND_MAX)};
        return OK;
    }
    binding = store_binding_of(r, key);
    TRY(store_seal_get_head(s->sealer, &binding, store_locate(s, r, &binding), &head));
    *ret = value_head_decode(head);
    return OK;
}

static enum err open_first_chunk(struct store *s, const struct store_record *r, struct bytes key,
                                 struct bytes *ret)
{
    struct store_binding binding = store_binding_of(r, key);

    return store_seal_get_first(s->sealer, &binding, store_locate(s, r, &binding), ret);
}

enum err store_open_headed(struct store *s, struct store_record r, struct bytes key,
                           struct mbytes to)
{
    struct bytes value;

    if (open_first_chunk(s, &r, key, &value) != OK) {
        memset(to.p, 0, store_record_len(&r));
        return ERR_INTEGRITY;
    }
    memcpy(to.p, value.p, value.n);
    return OK;
}

static enum err note_damage(struct store *s, struct bytes key, const struct store_record *r)
{
    uint8_t *payload = store_seek(s, key);

    if (payload == NULL) {
        return store_missing(s);
    }
    store_mark_damaged(s, key, payload, r);
    return ERR_INTEGRITY;
}

static enum err find_headed(struct store *s, struct bytes key, enum hold_rule holds,
                            struct store_record *ret)
{
    if (store_is_held(s, key, false, holds)) {
        return ERR_HELD;
    }
    return store_find_record(s, key, ret) ? check_headed(ret) : store_missing(s);
}

enum err store_head_with(struct store *s, struct bytes key, enum hold_rule holds,
                         struct tag *ret_tag, struct value_head *ret)
{
    struct store_record r;

    TRY(find_headed(s, key, holds, &r));
    *ret_tag = store_tag_of(&r);
    return store_open_head(s, &r, key, ret) == OK ? OK : note_damage(s, key, &r);
}

enum err store_first_chunk(struct store *s, struct bytes key, enum hold_rule holds,
                           struct bytes *ret)
{
    struct store_record r;

    TRY(find_headed(s, key, holds, &r));
    return open_first_chunk(s, &r, key, ret) == OK ? OK : note_damage(s, key, &r);
}

enum err store_tail(struct store *s, struct bytes key, struct mbytes to)
{
    struct store_binding binding;
    struct store_record r;
    struct bytes value;

    TRY(find_headed(s, key, HOLDS_BYPASSED, &r));
    binding = store_binding_of(&r, key);
    if (binding.value_len <= STORE_CHUNK) {
        TRY(store_first_chunk(s, key, HOLDS_BYPASSED, &value));
        CHECK(to.n <= value.n);
        memcpy(to.p, value.p + value.n - to.n, to.n);
        return OK;
    }
    if (store_seal_get_part(s->sealer, &binding, store_locate(s, &r, &binding),
                            binding.value_len - (uint32_t)to.n, to) != OK) {
        return note_damage(s, key, &r);
    }
    return OK;
}

enum err store_walk_first_chunk(struct store *s, struct store_walk *w, struct bytes *ret)
{
    uint8_t *payload = store_index_here(s->index);
    struct store_record r = store_record_load(payload);

    TRY(check_headed(&r));
    if (open_first_chunk(s, &r, w->key, ret) != OK) {
        store_mark_damaged(s, w->key, payload, &r);
        return ERR_INTEGRITY;
    }
    return OK;
}

enum err store_walk_head(struct store *s, struct store_walk *w, struct value_head *ret)
{
    uint8_t *payload = store_index_here(s->index);
    struct store_record r = store_record_load(payload);

    TRY(check_headed(&r));
    if (store_open_head(s, &r, w->key, ret) != OK) {
        store_mark_damaged(s, w->key, payload, &r);
        return ERR_INTEGRITY;
    }
    return OK;
}

enum err store_set_stopwatch(struct store *s, struct bytes key, const struct value_head *head)
{
    uint8_t bytes[VALUE_HEAD_LEN];
    struct store_binding binding;
    struct store_record r;

    TRY(find_headed(s, key, HOLDS_BYPASSED, &r));
    store_note_change(s, key);
    value_head_encode(head, bytes);
    binding = store_binding_of(&r, key);
    binding.head = bytes;
    if (store_seal_again(s->sealer, &binding, store_padded(binding.value_len),
                         store_locate(s, &r, &binding)) != OK) {
        return note_damage(s, key, &r);
    }
    return OK;
}
