// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/fingerprint.h"

#include "common/codec.h"
#include "common/siphash.h"
#include "gateway/json/compare.h"
#include "gateway/objects/types.h"
#include "gateway/resp/number.h"
#include "gateway/resp/word.h"

enum { HLL_HEAD = 16, HLL_ENCODING_AT = 4, HLL_REGISTERS = 16384, HLL_BITS = 6 };

static uint64_t mix(uint64_t hash, struct bytes more)
{
    uint8_t seed[SIPHASH_KEY_LEN] = {0};

    memcpy(seed, &hash, sizeof(hash));
    return siphash(seed, more.n == 0 ? word_of("") : more);
}

#define MIX(hash, object) mix(hash, (struct bytes){(const uint8_t *)&(object), sizeof(object)})

static bool read_sparse(struct reader *r, uint8_t to[static HLL_REGISTERS])
{
    size_t at = 0;

    while (r->rest.n > 0 && !r->failed) {
        const unsigned code = get_u8(r);
        const size_t n = 1 + (code >= 0x80   ? code & 3
                              : code >= 0x40 ? (code & 0x3f) << 8 | get_u8(r)
                                             : code);

        if (n > HLL_REGISTERS - at) {
            return false;
        }
        memset(to + at, code >= 0x80 ? (int)(code >> 2 & 0x1f) + 1 : 0, n);
        at += n;
    }
    return !r->failed && at == HLL_REGISTERS;
}

/* Servers turn a sparse HyperLogLog into a dense one at different sizes, so its registers count. */
static uint64_t hash_of_hyperloglog(struct bytes value)
{
    struct reader r = {.rest = {value.p + HLL_HEAD, value.n - HLL_HEAD}};
    uint8_t registers[HLL_REGISTERS];

    if (value.p[HLL_ENCODING_AT] == 0 && r.rest.n == HLL_REGISTERS * HLL_BITS / 8) {
        for (size_t i = 0; i < HLL_REGISTERS; i++) {
            const size_t bit = i * HLL_BITS;
            const unsigned pair = r.rest.p[bit / 8] | (unsigned)r.rest.p[(bit + HLL_BITS - 1) / 8]
                                                          << 8;

            registers[i] = pair >> bit % 8 & 0x3f;
        }
    } else if (value.p[HLL_ENCODING_AT] != 1 || !read_sparse(&r, registers)) {
        return mix(0, value);
    }
    return MIX(1, registers);
}

/* Redis rewrites numbers, and its parser may be off in the last bit. So a number that is no 64-bit
 * integer counts with its first 28 bits, which is about eight digits. */
static uint64_t hash_of_number(struct bytes text)
{
    enum { IGNORED_BITS = 24 };
    int64_t integer;
    uint64_t bits;
    double value;

    if (word_to_integer(text, &integer) || !number_to_double_leniently(text, &value)) {
        return mix(JSON_NUMBER, text);
    }
    memcpy(&bits, &value, sizeof(bits));
    bits = (bits + (UINT64_C(1) << (IGNORED_BITS - 1))) >> IGNORED_BITS;
    return MIX(0, bits);
}

/* Redis moves the last member of an object to where it deletes one, so their order is ignored. */
static uint64_t hash_of_json(struct bytes value, struct work *work, unsigned depth)
{
    const enum json_type type = json_type_of(value);
    struct json_items items = json_items_of(value, work);
    uint64_t hash = type;

    if (type == JSON_NUMBER) {
        return hash_of_number(value);
    }
    if ((type != JSON_ARRAY && type != JSON_OBJECT) || depth == JSON_DEPTH_MAX) {
        return mix(hash, value);
    }
    for (struct json_item item; json_items_next(&items, &item);) {
        const uint64_t inner = hash_of_json(item.value, work, depth + 1);

        hash = type == JSON_OBJECT ? hash + mix(inner, item.name) : MIX(hash, inner);
    }
    return MIX(type, hash);
}

static uint64_t hash_of_element(const struct fingerprint *f, const struct rdb_item *item)
{
    const struct data_type *type = &data_types[item->kind];
    const struct element *e = &item->element;
    const double score = e->score == 0 ? 0 : e->score; /* The two zeros are one score. */
    uint64_t hash;

    if (item->kind == AVO_STRING && e->name.n > HLL_HEAD &&
        word_has_prefix(e->name, word_of("HYLL"))) {
        return hash_of_hyperloglog(e->name);
    }
    if (item->kind == KIND_JSON) {
        return hash_of_json(e->name, &(struct work){.steps_max = UINT64_MAX}, 0);
    }
    hash = mix(type->is_sequence ? f->items_n : 0, e->name);
    if (type->extra == EXTRA_VALUE) {
        return MIX(mix(hash, e->value), e->deadline_ms);
    }
    return type->extra == EXTRA_SCORE ? MIX(hash, score) : hash;
}

void fingerprint_add(struct fingerprint *f, const struct rdb_item *item)
{
    const int64_t deadline_ms = item->element.deadline_ms;
    uint64_t hash = item->what;

    if (item->what == RDB_ELEMENT && (deadline_ms == 0 || deadline_ms > f->horizon_ms)) {
        hash = hash_of_element(f, item);
    } else if (item->what == RDB_ENTRY) {
        hash = MIX(hash, item->id);
        for (size_t i = 0; i < item->words_n; i++) {
            hash = mix(hash, item->words[i]);
        }
    } else if (item->what == RDB_STREAM) {
        hash = MIX(hash, item->last_id);
    } else if (item->what == RDB_GROUP) {
        hash = MIX(mix(hash, item->group.name), item->group.last_id);
    } else if (item->what == RDB_PENDING) {
        hash = MIX(mix(mix(hash, item->group.name), item->consumer.name), item->pending.id);
    } else {
        return;
    }
    f->hash += hash;
    f->items_n++;
}
