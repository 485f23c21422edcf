// SPDX-License-Identifier: Apache-2.0
/* What surrounds the values: the records of a file, and the footer of a payload. */
#include "gateway/rdb/crc64.h"
#include "gateway/rdb/input.h"
#include "gateway/resp/word.h"

enum { FIRST_WITH_CHECKSUM = 5 };
enum { MODULE_END, MODULE_SIGNED, MODULE_UNSIGNED, MODULE_FLOAT, MODULE_DOUBLE, MODULE_STRING };

static bool is_known(uint64_t version)
{
    return (version >= 1 && version <= RDB_REDIS_NEWEST) || version == RDB_VALKEY_9;
}

/* 0: no RDB. */
static unsigned version_of(struct bytes first)
{
    size_t at = word_has_prefix(first, word_of("REDIS"))    ? 5
                : word_has_prefix(first, word_of("VALKEY")) ? 6
                                                            : 0;
    unsigned version = 0;

    if (at == 0 || first.n < RDB_MAGIC_LEN) {
        return 0;
    }
    for (; at < RDB_MAGIC_LEN; at++) {
        if (first.p[at] < '0' || first.p[at] > '9') {
            return 0;
        }
        version = version * 10 + (unsigned)(first.p[at] - '0');
    }
    return version;
}

/* A line of text may begin with the magic too, but no opcode follows it there. */
bool rdb_is_file(struct bytes first)
{
    return version_of(first) != 0 && first.n > RDB_MAGIC_LEN &&
           first.p[RDB_MAGIC_LEN] >= RDB_OP_FUNCTION;
}

static void skip_lengths(struct rdb_reader *r, unsigned n)
{
    for (; n > 0; n--) {
        (void)input_length(r);
    }
}

static void skip_module_settings(struct rdb_reader *r)
{
    r->has_module_settings = true;
    (void)input_length(r); /* which module */
    for (uint64_t field; (field = input_length(r)) != MODULE_END;) {
        if (field == MODULE_SIGNED || field == MODULE_UNSIGNED) {
            (void)input_length(r);
        } else if (field == MODULE_FLOAT || field == MODULE_DOUBLE) {
            (void)input_integer(r, field == MODULE_FLOAT ? 4 : 8);
        } else if (field == MODULE_STRING) {
            (void)input_string(r, &r->packed);
        } else {
            input_fail(r, RDB_DAMAGED, "the settings of a module are malformed");
        }
    }
}

static void read_aux(struct rdb_reader *r)
{
    const struct bytes name = input_string(r, &r->strings[0]);
    const struct bytes value = input_string(r, &r->strings[1]);

    if (word_is(name, "repl-stream-db") && !word_to_integer(value, &r->stream_database)) {
        input_fail(r, RDB_DAMAGED, "repl-stream-db is no number");
    }
}

static void read_key(struct rdb_reader *r, uint8_t type)
{
    r->item.key = input_string(r, &r->key);
    r->is_in_key = input_is_good(r);
    read_value(r, type);
    r->is_in_key = r->is_in_key && !input_is_good(r);
    r->item.expires = false;
}

static void read_record(struct rdb_reader *r, uint8_t opcode)
{
    switch (opcode) {
    case RDB_OP_SLOT_INFO:
        skip_lengths(r, 3);
        break;
    case RDB_OP_SIZES:
        skip_lengths(r, 2);
        break;
    case RDB_OP_IDLE:
        skip_lengths(r, 1);
        break;
    case RDB_OP_FREQUENCY:
        (void)input_byte(r);
        break;
    case RDB_OP_MODULE_AUX:
        skip_module_settings(r);
        break;
    case RDB_OP_AUX:
        read_aux(r);
        break;
    case RDB_OP_FUNCTION:
        r->item.element = (struct element){.name = input_string(r, &r->strings[0])};
        input_emit(r, RDB_FUNCTION);
        break;
    case RDB_OP_EXPIRES_MS:
    case RDB_OP_EXPIRES_S:
        r->item.expires = true;
        r->item.expires_ms =
            opcode == RDB_OP_EXPIRES_MS ? input_integer(r, 8) : input_integer(r, 4) * 1000;
        break;
    case RDB_OP_DATABASE:
        r->item.database = input_length(r);
        break;
    default:
        if (opcode > INT8_MAX) {
            input_fail(r, RDB_UNSUPPORTED, "a record is unknown to Redis 7.4");
        }
        read_key(r, opcode);
    }
}

bool rdb_read_file(struct rdb_reader *r)
{
    uint8_t magic[RDB_MAGIC_LEN], opcode;

    input_array(r, magic, sizeof(magic));
    r->version = version_of((struct bytes){magic, sizeof(magic)});
    if (r->version == 0) {
        input_fail(r, RDB_DAMAGED, "it does not begin as an RDB file does");
    } else if (!is_known(r->version)) {
        input_fail(r, RDB_UNSUPPORTED, "its version is newer than those of Redis 8.8 and Valkey 9");
    }
    while ((opcode = input_byte(r)) != RDB_OP_END && input_is_good(r)) {
        read_record(r, opcode);
    }
    if (r->version >= FIRST_WITH_CHECKSUM) {
        const uint64_t computed = r->crc, stated = (uint64_t)input_integer(r, 8);

        r->has_checksum = stated != 0;
        if (r->has_checksum && stated != computed) {
            input_fail(r, RDB_DAMAGED, "its checksum is wrong");
        }
    }
    if (input_is_good(r) && !input_is_over(r)) {
        input_fail(r, RDB_DAMAGED, "more follows its end, as in an append-only file");
    }
    return input_is_good(r);
}

bool rdb_payload_is_intact(struct bytes payload)
{
    const uint8_t *footer;

    if (payload.n < RDB_FOOTER_LEN) {
        return false;
    }
    footer = payload.p + payload.n - RDB_FOOTER_LEN;
    return is_known((uint64_t)rdb_little_endian((struct bytes){footer, 2})) &&
           (uint64_t)rdb_little_endian((struct bytes){footer + 2, 8}) ==
               crc64(0, (struct bytes){payload.p, payload.n - 8});
}

bool rdb_read_payload(struct rdb_reader *r, struct bytes payload)
{
    r->window = (struct bytes){payload.p, payload.n - RDB_FOOTER_LEN};
    read_value(r, input_byte(r));
    if (!input_is_over(r)) {
        input_fail(r, RDB_DAMAGED, "more follows the value");
    }
    return input_is_good(r);
}

void rdb_reader_fini(struct rdb_reader *r)
{
    buffer_clear(&r->key);
    buffer_clear(&r->strings[0]);
    buffer_clear(&r->strings[1]);
    buffer_clear(&r->packed);
}
