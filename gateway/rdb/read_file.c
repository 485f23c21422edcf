// SPDX-License-Identifier: Apache-2.0
/* The records of a file, for the importer. The gateway reads only payloads. */
#include "gateway/rdb/input.h"
#include "gateway/resp/word.h"

#include <stdcountof.h>

enum { FIRST_WITH_CHECKSUM = 5, MARK_LEN = 40 };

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

static void skip_key_meta(struct rdb_reader *r)
{
    if (r->version == RDB_VALKEY_9) {
        input_fail(r, RDB_UNSUPPORTED, "it was saved while slots were moving");
    }
    r->traits |= RDB_HAS_MODULE_SETTINGS;
    for (uint64_t n = input_length(r); n > 0 && input_is_good(r); n--) {
        (void)input_integer(r, 4); /* which module */
        skip_module_data(r);
    }
}

/* The release candidates of Redis 7.0 stored the name and the engine beside the code. */
static void read_early_function(struct rdb_reader *r)
{
    const struct bytes name = input_string(r, &r->strings[0]),
                       engine = input_string(r, &r->strings[1]);
    struct buffer code = {.memory = r->memory};

    if (input_length(r) != 0) {
        (void)input_string(r, &r->packed); /* a description */
    }
    const struct bytes parts[] = {word_of("#!"), engine,        word_of(" name="),
                                  name,          word_of("\n"), input_string(r, &r->packed)};

    for (size_t i = 0; i < countof(parts); i++) {
        buffer_append(&code, parts[i]);
    }
    r->item.element = (struct element){.name = buffer_bytes(&code)};
    input_emit(r, RDB_FUNCTION);
    r->item.element = (struct element){0};
    buffer_clear(&code);
}

static void read_aux(struct rdb_reader *r)
{
    const struct bytes name = input_string(r, &r->strings[0]);
    const struct bytes value = input_string(r, &r->strings[1]);

    r->has_commands |= word_is(name, "aof-preamble") && word_is(value, "1");
    r->traits |= word_is(name, "aof-base") && word_is(value, "1") ? RDB_IS_AOF_BASE : 0U;
    r->traits |= word_is(name, "slot-info") ? RDB_IS_OF_CLUSTER : 0U;
    if (word_is(name, "repl-stream-db") && !word_to_integer(value, &r->stream_database)) {
        input_fail(r, RDB_DAMAGED, "repl-stream-db is no number");
    } else if (word_is(name, RDB_AUX_INDEX)) {
        read_listed_index(r, value);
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
        r->traits |= RDB_IS_OF_CLUSTER;
        input_skip_lengths(r, 3);
        break;
    case RDB_OP_SIZES:
        input_skip_lengths(r, 2);
        break;
    case RDB_OP_IDLE:
        input_skip_lengths(r, 1);
        break;
    case RDB_OP_FREQUENCY:
        (void)input_byte(r);
        break;
    case RDB_OP_MODULE_AUX:
        if (!read_indexes(r, input_length(r))) {
            r->traits |= RDB_HAS_MODULE_SETTINGS;
            skip_module_data(r);
        }
        break;
    case RDB_OP_KEY_META:
        skip_key_meta(r);
        break;
    case RDB_OP_FUNCTION_EARLY:
        read_early_function(r);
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
            input_fail(r, RDB_UNSUPPORTED, "a record is unknown to Redis 8.8 and Valkey 9");
        }
        read_key(r, opcode);
    }
}

/* `redis-cli --rdb -` passes on the random mark that ends a snapshot of diskless replication. */
static bool ends_with_mark(struct rdb_reader *r)
{
    size_t n = 0;

    for (; n <= MARK_LEN && !input_is_over(r); n++) {
        const uint8_t digit = input_byte(r);

        if ((digit < '0' || digit > '9') && (digit < 'a' || digit > 'f')) {
            return false;
        }
    }
    return n == MARK_LEN;
}

bool rdb_read_file(struct rdb_reader *r)
{
    uint8_t magic[RDB_MAGIC_LEN], opcode;

    input_array(r, magic, sizeof(magic));
    r->version = version_of((struct bytes){magic, sizeof(magic)});
    if (r->version == 0) {
        input_fail(r, RDB_DAMAGED, "it does not begin as an RDB file does");
    } else if (r->version > RDB_VALKEY_9) { /* A newer Redis only adds types and records. */
        input_fail(r, RDB_UNSUPPORTED, "its version is newer than that of Valkey 9");
    }
    while ((opcode = input_byte(r)) != RDB_OP_END && input_is_good(r)) {
        read_record(r, opcode);
    }
    if (r->version >= FIRST_WITH_CHECKSUM) {
        const uint64_t computed = r->crc, stated = (uint64_t)input_integer(r, 8);

        r->traits |= stated == 0 ? RDB_LACKS_CHECKSUM : 0U;
        if (stated != 0 && stated != computed) {
            input_fail(r, RDB_DAMAGED, "its checksum is wrong");
        }
    } else {
        r->traits |= RDB_LACKS_CHECKSUM;
    }
    if (input_is_good(r) && !r->has_commands && !input_is_over(r) && !ends_with_mark(r)) {
        input_fail(r, RDB_DAMAGED, "more follows its end, but it is no append-only file");
    }
    return input_is_good(r);
}
