// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/commit_wire.h"

void commit_item_put_head(struct writer *w, const struct commit_item *m)
{
    put_u8(w, m->flags);
    put_u8(w, m->form);
    put_u16(w, (uint16_t)m->key.n);
    put_u32(w, (uint32_t)m->value.n);
    if (commit_item_has(m, COMMIT_HAS_BASE)) {
        put_tag(w, m->base);
    }
    if (commit_item_has(m, COMMIT_SETS_TTL)) {
        put_ttl(w, m->ttl_ms, m->sent_date_ms);
    }
    if (commit_item_has(m, COMMIT_CHECKS_TTL)) {
        put_u64(w, m->left_ms);
    }
    put_bytes(w, m->key);
}

static bool is_legal(const struct commit_item *m)
{
    const unsigned value_flags = COMMIT_KEEPS_TTL | COMMIT_IS_PATCH | COMMIT_SETS_TTL;
    const bool has_value = (m->flags & (COMMIT_WRITES | COMMIT_DELETES)) == COMMIT_WRITES;

    if (m->key.n == 0 || m->key.n > KEY_MAX || txn_is_record_key(m->key) ||
        (m->sent_date_ms != 0 && (m->ttl_ms == 0 || commit_item_has(m, COMMIT_KEEPS_TTL))) ||
        !commit_item_has(m, COMMIT_WRITES | COMMIT_HAS_BASE)) {
        return false;
    }
    if (!has_value && (commit_item_has(m, value_flags) || m->value.n != 0)) {
        return false;
    }
    if ((m->form & COMMIT_IS_PLAIN) != 0 && commit_item_has(m, COMMIT_WRITES) &&
        commit_item_has(m, COMMIT_HAS_BASE)) {
        return false; /* STG-30: a successor of a tag must never be forgotten. */
    }
    return (m->form & ~(VALUE_KIND_MAX | COMMIT_IS_RESULT | COMMIT_HAS_HEAD | COMMIT_KEPT_FORM)) ==
               0 &&
           (commit_item_has(m, COMMIT_IF_VERSION) ||
            !commit_item_has(m, COMMIT_IS_PATCH | COMMIT_CHECKS_TTL));
}

struct bytes commit_ancestors_take(struct bytes *items)
{
    const size_t n = commit_has_ancestors(*items) && items->n > 1 ? items->p[1] : 0;
    const struct bytes list = {items->p, COMMIT_ANCESTORS_HEAD_LEN + n * COMMIT_NAME_LEN};

    if (n == 0 || n > COMMIT_ANCESTORS_MAX || list.n >= items->n) {
        return (struct bytes){0};
    }
    *items = (struct bytes){items->p + list.n, items->n - list.n};
    return list;
}

bool commit_item_next(struct reader *r, struct commit_item *ret)
{
    uint16_t key_len;
    uint32_t value_len;

    if (r->failed || r->rest.n == 0) {
        return false;
    }
    if (commit_has_ancestors(r->rest)) {
        (void)commit_ancestors_take(&r->rest);
    }
    ret->flags = get_u8(r);
    ret->form = get_u8(r);
    key_len = get_u16(r);
    value_len = get_u32(r);
    ret->base = commit_item_has(ret, COMMIT_HAS_BASE) ? get_tag(r) : (struct tag){0};
    ret->sent_date_ms = 0;
    ret->ttl_ms = commit_item_has(ret, COMMIT_SETS_TTL) ? get_ttl(r, &ret->sent_date_ms) : 0;
    ret->left_ms = commit_item_has(ret, COMMIT_CHECKS_TTL) ? get_u64(r) : 0;
    ret->key = get_bytes(r, key_len);
    ret->value = get_bytes(r, value_len);
    r->failed = r->failed || !is_legal(ret);
    return !r->failed;
}

size_t commit_item_len_at(const uint8_t *item)
{
    struct reader r = {.rest = {item, COMMIT_ITEM_HEAD_LEN}};
    const uint8_t flags = get_u8(&r);
    size_t len = COMMIT_ITEM_HEAD_LEN + ((flags & COMMIT_HAS_BASE) != 0 ? TAG_WIRE_LEN : 0U);

    if ((flags & COMMIT_SETS_TTL) != 0) {
        struct reader ttl = {.rest = {item + len, 2 * sizeof(uint64_t)}};

        (void)get_ttl(&ttl, &(uint64_t){0});
        len = (size_t)(ttl.rest.p - item);
    }
    len += (flags & COMMIT_CHECKS_TTL) != 0 ? sizeof(uint64_t) : 0;
    (void)get_u8(&r);
    len += get_u16(&r);
    return len + get_u32(&r);
}

void commit_name_put(struct writer *w, const struct write_name *name)
{
    put_u64(w, name->lane);
    put_u64(w, is_named(name) ? name->end_ms : 0);
    put_u16(w, is_named(name) ? name->number : 0);
}

struct write_name commit_name_get(struct reader *r)
{
    struct write_name name = {.lane = get_u64(r)};

    name.end_ms = get_u64(r);
    name.number = get_u16(r);
    if (!is_named(&name) && (name.end_ms != 0 || name.number != 0)) {
        r->failed = true; /* A commit without a name has only zeros here. */
    }
    return name;
}
