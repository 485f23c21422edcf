// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/search/definition.h"

#include "common/check.h"
#include "trusted/wire/prefix_wire.h"

struct bytes definition_key(struct bytes prefix, struct bytes name,
                            uint8_t to[static DEFINITION_KEY_MAX])
{
    CHECK(prefix.n <= INDEX_PREFIX_MAX && name.n <= INDEX_NAME_MAX);
    bytes_copy(to, prefix);
    to[prefix.n] = 0;
    bytes_copy(to + prefix.n + 1, name);
    return (struct bytes){to, prefix.n + 1 + name.n};
}

struct bytes definition_name(struct bytes key)
{
    size_t at = key.n;

    while (at > 0 && key.p[at - 1] != 0) {
        at--;
    }
    return (struct bytes){key.p + at, key.n - at};
}

struct bytes definition_prefix(struct bytes key)
{
    const size_t n = key.n - definition_name(key).n;

    return (struct bytes){key.p, n - (n > 0)};
}

void definition_add_words(struct buffer *value, const struct bytes *words, size_t n)
{
    uint8_t length[sizeof(uint32_t)];

    for (size_t i = 0; i < n; i++) {
        put_u32(&(struct writer){.to = {length, sizeof(length)}}, (uint32_t)words[i].n);
        buffer_append(value, (struct bytes){length, sizeof(length)});
        buffer_append(value, words[i]);
    }
}

static bool has_good_prefixes(const struct schema *schema, struct reply *error)
{
    size_t n;
    const struct bytes *prefixes = schema_prefixes(schema, &n);
    bool is_good = n <= CHECKED_PREFIXES_MAX;

    for (size_t i = 0; i < n; i++) {
        is_good &= prefixes[i].n <= INDEX_PREFIX_MAX && key_space_of(prefixes[i]) == 0;
    }
    if (!is_good) {
        reply_error(error,
                    "ERR an index has at most %d prefixes, each of at most %d bytes and none of "
                    "reserved keys; use a shorter prefix that its keys share",
                    CHECKED_PREFIXES_MAX, INDEX_PREFIX_MAX);
    }
    return is_good;
}

struct schema *definition_parse(struct memory *memory, struct bytes value,
                                const struct search_limits *limits, struct reply *error)
{
    struct reader r = {.rest = value};
    struct buffer words = {.memory = memory};
    struct schema *schema = nullptr;

    r.failed = get_u8(&r) != DEFINES_INDEX;
    while (!r.failed && r.rest.n > 0) {
        const struct bytes word = get_bytes(&r, get_u32(&r));

        buffer_append(&words, (struct bytes){(const uint8_t *)&word, sizeof(word)});
    }
    if (r.failed) {
        reply_error(error, "ERR the stored definition of this index is malformed; drop the index "
                           "and create it again");
    } else if (!memory->failed) {
        schema = schema_parse(memory, (const void *)words.p,
                              buffer_length(&words) / sizeof(struct bytes), limits, error);
    }
    buffer_clear(&words);
    if (schema != nullptr && !has_good_prefixes(schema, error)) {
        schema_discard(schema);
        return nullptr;
    }
    return schema;
}
