// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_LONG_KEY_H
#define GATEWAY_OBJECTS_LONG_KEY_H

/*
 * KND-11: a name that is empty, or too long for the store, is stored under an alias. Its value has
 * the kind AVO_LONG_KEY, and carries the name.
 *
 *   alias   the first 959 bytes of the name, padded with zeros; 8 magic bytes; the name's SHA-256
 *   value   a root, or a zero byte and a string; the name; u32 length of the name; u8 inner kind
 *
 * An alias begins like its name, so rights, eviction policies and scans by prefix apply to it. A
 * root begins the value, so replicas and the sweep find its id.
 *
 * KND-14: under any other key, and as an inner kind, the same number stands for a JSON document.
 */

#include "client/avocado.h"
#include "common/codec.h"
#include "trusted/wire/page_keys.h"

#define ALIAS_MAGIC "\xff\x00long\x9d\x41"

enum {
    LONG_KEY_MAX = 64 << 10,
    ALIAS_LEN = PAGE_OWNER_MAX,
    ALIAS_DIGEST_LEN = 32,
    ALIAS_MAGIC_LEN = sizeof(ALIAS_MAGIC) - 1,
    ALIAS_PREFIX_LEN = ALIAS_LEN - ALIAS_MAGIC_LEN - ALIAS_DIGEST_LEN,
    NAMED_VALUE_EXTRA = 6, /* at most, beside the name and the inner value */
};

constexpr enum avo_kind KIND_JSON = AVO_LONG_KEY;
/* A value under an alias whose inner kind is not known, or that has none. It is never stored. */
constexpr enum avo_kind KIND_ALIASED = AVO_LONG_KEY + 1;

/* The signature of sha256 in trusted/crypto/kdf.h, which pure modules do not link. */
typedef void sha256_function(const struct bytes *parts, size_t n,
                             uint8_t ret[static ALIAS_DIGEST_LEN]);

/* `key` is without the head of its database. */
static inline bool key_is_alias(struct bytes key)
{
    return key.n == ALIAS_LEN &&
           memcmp(key.p + ALIAS_PREFIX_LEN, ALIAS_MAGIC, ALIAS_MAGIC_LEN) == 0;
}

/* What the kind of a stored value means at its stored key. */
static inline enum avo_kind kind_at(struct bytes key, enum avo_kind kind)
{
    return kind == AVO_LONG_KEY && key_is_alias(key_space_strip(key)) ? KIND_ALIASED : kind;
}

/* A name that looks like an alias gets one too, so that no two names share a key. */
static inline bool name_needs_alias(unsigned database, struct bytes name)
{
    return name.n - 1 >= KEY_MAX - key_space_head_len(database) || key_is_alias(name);
}

struct bytes alias_of(struct bytes name, sha256_function *hash, uint8_t to[static ALIAS_LEN]);
/* Any writer of an alias can store any name there, so a reader checks it. */
bool alias_has_name(struct bytes alias, struct bytes name, sha256_function *hash);

struct named_value {
    struct bytes name, value;
    enum avo_kind kind;
};

static inline size_t named_value_len(const struct named_value *v)
{
    return v->value.n + v->name.n + NAMED_VALUE_EXTRA - (v->kind != AVO_STRING);
}

/* `to` needs named_value_len bytes. */
struct bytes named_value_encode(const struct named_value *v, uint8_t *to);
/* False: it is malformed. */
bool named_value_decode(struct bytes stored, struct named_value *ret);

#endif
