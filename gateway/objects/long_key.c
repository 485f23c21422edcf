// SPDX-License-Identifier: Apache-2.0
#include "gateway/objects/long_key.h"

enum { TRAILER_LEN = NAMED_VALUE_EXTRA - 1 };

struct bytes alias_of(struct bytes name, sha256_function *hash, uint8_t to[static ALIAS_LEN])
{
    memset(to, 0, ALIAS_PREFIX_LEN);
    bytes_copy(to, (struct bytes){name.p, name.n < ALIAS_PREFIX_LEN ? name.n : ALIAS_PREFIX_LEN});
    bytes_copy(to + ALIAS_PREFIX_LEN,
               (struct bytes){(const uint8_t *)ALIAS_MAGIC, ALIAS_MAGIC_LEN});
    hash(&name, name.n != 0, to + ALIAS_LEN - ALIAS_DIGEST_LEN);
    return (struct bytes){to, ALIAS_LEN};
}

bool alias_has_name(struct bytes alias, struct bytes name, sha256_function *hash)
{
    uint8_t expected[ALIAS_LEN];

    return bytes_equal(alias, alias_of(name, hash, expected));
}

struct bytes named_value_encode(const struct named_value *v, uint8_t *to)
{
    struct writer w = {.to.n = named_value_len(v)};

    w.to.p = to;
    if (v->kind == AVO_STRING) {
        put_u8(&w, 0);
    }
    put_bytes(&w, v->value);
    put_bytes(&w, v->name);
    put_u32(&w, (uint32_t)v->name.n);
    put_u8(&w, (uint8_t)v->kind);
    return (struct bytes){to, w.len};
}

bool named_value_decode(struct bytes stored, struct named_value *ret)
{
    struct reader r = {.rest = stored};
    const struct bytes body = get_bytes(&r, stored.n - TRAILER_LEN);
    const uint32_t name_len = get_u32(&r);

    ret->kind = (enum avo_kind)get_u8(&r);
    if (r.failed || ret->kind > KIND_JSON || name_len >= body.n) {
        return false;
    }
    r = (struct reader){.rest = body};
    if (ret->kind == AVO_STRING && get_u8(&r) != 0) {
        return false;
    }
    ret->value = get_bytes(&r, r.rest.n - name_len);
    ret->name = (struct bytes){body.p + body.n - name_len, name_len};
    return true;
}
