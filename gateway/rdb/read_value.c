// SPDX-License-Identifier: Apache-2.0
/* Reads the value of one key, in each of the encodings that Redis has had. */
#include "gateway/objects/types.h"
#include "gateway/rdb/input.h"
#include "gateway/rdb/packed.h"
#include "gateway/resp/number.h"

enum shape {
    SHAPE_UNKNOWN,
    SHAPE_STRING,
    SHAPE_ELEMENTS, /* a count, and the elements */
    SHAPE_ARRAY,    /* one packed array */
    SHAPE_ARRAYS,   /* a count, and the arrays */
    SHAPE_STREAM,
};

static const struct encoding {
    enum shape shape;
    enum avo_kind kind;
    enum packing packing;
} encodings[RDB_ARRAY] = {
    [RDB_STRING] = {.shape = SHAPE_STRING, .kind = AVO_STRING},
    [RDB_LIST] = {.shape = SHAPE_ELEMENTS, .kind = AVO_LIST},
    [RDB_SET] = {.shape = SHAPE_ELEMENTS, .kind = AVO_SET},
    [RDB_ZSET_TEXT] = {.shape = SHAPE_ELEMENTS, .kind = AVO_ZSET},
    [RDB_HASH] = {.shape = SHAPE_ELEMENTS, .kind = AVO_HASH},
    [RDB_ZSET] = {.shape = SHAPE_ELEMENTS, .kind = AVO_ZSET},
    [RDB_HASH_ZIPMAP] = {SHAPE_ARRAY, AVO_HASH, PACKED_ZIPMAP},
    [RDB_LIST_ZIPLIST] = {SHAPE_ARRAY, AVO_LIST, PACKED_ZIPLIST},
    [RDB_SET_INTSET] = {SHAPE_ARRAY, AVO_SET, PACKED_INTSET},
    [RDB_ZSET_ZIPLIST] = {SHAPE_ARRAY, AVO_ZSET, PACKED_ZIPLIST},
    [RDB_HASH_ZIPLIST] = {SHAPE_ARRAY, AVO_HASH, PACKED_ZIPLIST},
    [RDB_LIST_ZIPLISTS] = {SHAPE_ARRAYS, AVO_LIST, PACKED_ZIPLIST},
    [RDB_STREAM_5] = {.shape = SHAPE_STREAM, .kind = AVO_STREAM},
    [RDB_HASH_LISTPACK] = {SHAPE_ARRAY, AVO_HASH, PACKED_LISTPACK},
    [RDB_ZSET_LISTPACK] = {SHAPE_ARRAY, AVO_ZSET, PACKED_LISTPACK},
    [RDB_LIST_NODES] = {SHAPE_ARRAYS, AVO_LIST, PACKED_LISTPACK},
    [RDB_STREAM_7_0] = {.shape = SHAPE_STREAM, .kind = AVO_STREAM},
    [RDB_SET_LISTPACK] = {SHAPE_ARRAY, AVO_SET, PACKED_LISTPACK},
    [RDB_STREAM_7_2] = {.shape = SHAPE_STREAM, .kind = AVO_STREAM},
    [RDB_HASH_TTL_EARLY] = {.shape = SHAPE_ELEMENTS, .kind = AVO_HASH},
    [RDB_HASH_TTL_LISTPACK_EARLY] = {SHAPE_ARRAY, AVO_HASH, PACKED_LISTPACK},
    [RDB_HASH_TTL] = {.shape = SHAPE_ELEMENTS, .kind = AVO_HASH},
    [RDB_HASH_TTL_LISTPACK] = {SHAPE_ARRAY, AVO_HASH, PACKED_LISTPACK},
    [RDB_STREAM_8_6] = {.shape = SHAPE_STREAM, .kind = AVO_STREAM},
    [RDB_STREAM_8_8] = {.shape = SHAPE_STREAM, .kind = AVO_STREAM},
};

enum { NODE_PLAIN = 1, NODE_PACKED = 2 };
enum { SCORE_NAN = 253, SCORE_INFINITY, SCORE_MINUS_INFINITY };

static double score_of(struct bytes text)
{
    double score;

    return number_to_double_leniently(text, &score) ? score : __builtin_nan("");
}

static double read_score(struct rdb_reader *r, uint8_t type)
{
    uint8_t text[SCORE_NAN], n;
    double score;

    if (type == RDB_ZSET) {
        input_array(r, text, sizeof(score));
        memcpy(&score, text, sizeof(score));
        return score;
    }
    n = input_byte(r);
    if (n >= SCORE_NAN) {
        return score_of(word_of(n == SCORE_NAN ? "nan" : n == SCORE_INFINITY ? "inf" : "-inf"));
    }
    input_array(r, text, n);
    return score_of((struct bytes){text, n});
}

static void emit_element(struct rdb_reader *r)
{
    if (__builtin_isnan(r->item.element.score)) {
        input_fail(r, RDB_DAMAGED, "a score is not a number");
    }
    if (r->item.element.deadline_ms < 0) {
        input_fail(r, RDB_DAMAGED, "a field has a negative deadline");
    }
    input_emit(r, RDB_ELEMENT);
}

static void read_element(struct rdb_reader *r, uint8_t type)
{
    struct element *e = &r->item.element;
    const bool is_valkey = type == RDB_HASH_TTL_VALKEY && r->version == RDB_VALKEY_9;
    const uint64_t offset = r->item.has_deadlines && !is_valkey ? input_length(r) : 0;

    *e = (struct element){.name = input_string(r, &r->strings[0]),
                          .deadline_ms =
                              offset == 0 ? 0 : (int64_t)((uint64_t)r->deadline_base + offset - 1)};
    if (data_types[r->item.kind].extra == EXTRA_VALUE) {
        e->value = input_string(r, &r->strings[1]);
    } else if (data_types[r->item.kind].extra == EXTRA_SCORE) {
        e->score = read_score(r, type);
    }
    if (is_valkey) { /* It has -1 for none. */
        const int64_t ms = input_integer(r, 8);

        e->deadline_ms = ms > 0 ? ms : ms + 1;
    }
    emit_element(r);
}

static void read_array(struct rdb_reader *r, enum packing packing)
{
    struct packed p = packed_open(packing, input_string(r, &r->packed));
    struct element *e = &r->item.element;
    uint8_t rooms[2][WORD_INTEGER_MAX];

    while (packed_has_more(&p) && input_is_good(r)) {
        *e = (struct element){.name = packed_next(&p, rooms[0])};
        if (data_types[r->item.kind].extra == EXTRA_VALUE) {
            e->value = packed_next(&p, rooms[1]);
            e->deadline_ms = r->item.has_deadlines ? packed_next_integer(&p) : 0;
        } else if (data_types[r->item.kind].extra == EXTRA_SCORE) {
            e->score = score_of(packed_next(&p, rooms[1]));
        }
        if (!p.elements.failed) {
            emit_element(r);
        }
    }
    *e = (struct element){0};
    if (!packed_is_done(&p)) {
        input_fail(r, RDB_DAMAGED, "a packed array is malformed");
    }
}

static void read_counted(struct rdb_reader *r, uint8_t type)
{
    for (uint64_t n = input_length(r); n > 0 && input_is_good(r); n--) {
        uint64_t node = encodings[type].shape == SHAPE_ARRAYS ? NODE_PACKED : NODE_PLAIN;

        node = type == RDB_LIST_NODES ? input_length(r) : node;
        if (node == NODE_PLAIN) {
            read_element(r, type);
        } else if (node == NODE_PACKED) {
            read_array(r, encodings[type].packing);
        } else {
            input_fail(r, RDB_DAMAGED, "a node of a list has an unknown encoding");
        }
    }
}

/* ---- types that Avocado does not have ---- */

void skip_module_data(struct rdb_reader *r)
{
    skip_module_fields(r, input_length(r));
}

void skip_module_fields(struct rdb_reader *r, uint64_t first)
{
    for (uint64_t field = first; field != RDB_FIELD_END; field = input_length(r)) {
        if (field == RDB_FIELD_SIGNED || field == RDB_FIELD_UNSIGNED) {
            (void)input_length(r);
        } else if (field == RDB_FIELD_FLOAT || field == RDB_FIELD_DOUBLE) {
            (void)input_integer(r, field == RDB_FIELD_FLOAT ? 4 : 8);
        } else if (field == RDB_FIELD_STRING) {
            (void)input_string(r, &r->packed);
        } else {
            input_fail(r, RDB_DAMAGED, "the data of a module is malformed");
        }
    }
}

/* The id holds the nine characters of the type's name, in six bits each. */
static const char *describe_module(struct rdb_reader *r, uint64_t id)
{
    static const char text[] = "it is a value of the module type ";
    char *name = (char *)memcpy(r->description, text, sizeof(text)) + sizeof(text) - 1;

    if (rdb_is_binary_json(id)) {
        return "it is JSON in the binary encoding of Redis 8.8, which only 'avocado import --once' "
               "from the server can copy";
    }
    for (int shift = 58; shift >= 10; shift -= 6) {
        *name++ =
            "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"[id >> shift & 63];
    }
    *name = '\0';
    return r->description;
}

static void skip_array(struct rdb_reader *r)
{
    enum { INTEGER = 1, DOUBLE = 2 };
    uint64_t n = input_length(r);

    input_skip_lengths(r, input_length(r) != 0); /* where the next insert goes */
    for (; n > 0 && input_is_good(r); n--) {
        uint64_t tag;

        input_skip_lengths(r, 1); /* the index */
        tag = input_length(r);
        if (tag == INTEGER || tag == DOUBLE) {
            (void)input_integer(r, 8);
        } else {
            (void)input_string(r, &r->packed);
        }
    }
}

static void read_foreign(struct rdb_reader *r, uint8_t type, uint64_t module_id)
{
    r->item.description = type == RDB_MODULE || type == RDB_MODULE_OLD
                              ? describe_module(r, module_id)
                          : type == RDB_ARRAY ? "it is an array of Redis 8"
                                              : "its type is unknown to Redis 8.8 and Valkey 9";
    r->item.is_binary_json = rdb_is_binary_json(module_id);
    if (!r->is_in_key || (type != RDB_MODULE && type != RDB_ARRAY)) {
        input_fail(r, RDB_UNSUPPORTED, r->item.description);
    }
    (type == RDB_MODULE ? skip_module_data : skip_array)(r);
    input_emit(r, RDB_FOREIGN);
}

/* ---- any type ---- */

static void read_document(struct rdb_reader *r)
{
    r->item.kind = KIND_JSON;
    r->item.has_deadlines = false;
    input_emit(r, RDB_KEY);
    if (input_length(r) != RDB_FIELD_STRING) {
        input_fail(r, RDB_DAMAGED, "a JSON document has no text");
    }
    read_element(r, RDB_MODULE);
    skip_module_data(r);
    input_emit(r, RDB_END);
}

void read_value(struct rdb_reader *r, uint8_t type)
{
    const uint64_t module_id = type == RDB_MODULE || type == RDB_MODULE_OLD ? input_length(r) : 0;

    if (type == RDB_MODULE && (module_id == rdb_json_id(RDB_JSON_TEXT) ||
                               module_id == rdb_json_id(RDB_JSON_TEXT_EARLY))) {
        read_document(r);
        return;
    }
    if (type >= RDB_ARRAY || encodings[type].shape == SHAPE_UNKNOWN) {
        read_foreign(r, type, module_id);
        return;
    }
    r->item.kind = encodings[type].kind;
    r->item.has_deadlines = type >= RDB_HASH_TTL_EARLY && type <= RDB_HASH_TTL_LISTPACK;
    r->deadline_base = r->item.has_deadlines && type >= RDB_HASH_TTL ? input_integer(r, 8) : 1;
    input_emit(r, RDB_KEY);
    if (encodings[type].shape == SHAPE_STRING) {
        read_element(r, type);
    } else if (encodings[type].shape == SHAPE_ARRAY) {
        read_array(r, encodings[type].packing);
    } else if (encodings[type].shape == SHAPE_STREAM) {
        read_stream(r, type);
    } else {
        read_counted(r, type);
    }
    input_emit(r, RDB_END);
}
