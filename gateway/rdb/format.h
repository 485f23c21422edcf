// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RDB_FORMAT_H
#define GATEWAY_RDB_FORMAT_H

/* The numbers of RDB, the format of Redis' snapshots and of the payloads of DUMP. */

#include "common/bytes.h"

enum rdb_version {
    RDB_ANY = 0, /* as a target: the oldest version that can hold the value */
    RDB_REDIS_5 = 9,
    RDB_REDIS_7_0 = 10,
    RDB_REDIS_7_2 = 11,
    RDB_REDIS_7_4 = 12,
    RDB_REDIS_NEWEST = 14, /* Redis 8.8 */
    RDB_VALKEY_9 = 80,
};

enum rdb_type {
    RDB_STRING = 0,
    RDB_LIST = 1,
    RDB_SET = 2,
    RDB_ZSET_TEXT = 3,
    RDB_HASH = 4,
    RDB_ZSET = 5,
    RDB_MODULE_OLD = 6,
    RDB_MODULE = 7,
    RDB_HASH_ZIPMAP = 9,
    RDB_LIST_ZIPLIST = 10,
    RDB_SET_INTSET = 11,
    RDB_ZSET_ZIPLIST = 12,
    RDB_HASH_ZIPLIST = 13,
    RDB_LIST_ZIPLISTS = 14,
    RDB_STREAM_5 = 15,
    RDB_HASH_LISTPACK = 16,
    RDB_ZSET_LISTPACK = 17,
    RDB_LIST_NODES = 18,
    RDB_STREAM_7_0 = 19,
    RDB_SET_LISTPACK = 20,
    RDB_STREAM_7_2 = 21,
    /* Hashes whose fields expire. Valkey has a format of its own under the first number. */
    RDB_HASH_TTL_VALKEY = 22,
    RDB_HASH_TTL_EARLY = 22,
    RDB_HASH_TTL_LISTPACK_EARLY = 23,
    RDB_HASH_TTL = 24,
    RDB_HASH_TTL_LISTPACK = 25,
    RDB_STREAM_8_6 = 26,
    RDB_STREAM_8_8 = 27,
    RDB_ARRAY = 28,
};

enum rdb_opcode {
    RDB_OP_KEY_META = 243, /* In Valkey it is a slot that is being imported. */
    RDB_OP_SLOT_INFO = 244,
    RDB_OP_FUNCTION = 245,
    RDB_OP_FUNCTION_EARLY = 246,
    RDB_OP_MODULE_AUX = 247,
    RDB_OP_IDLE = 248,
    RDB_OP_FREQUENCY = 249,
    RDB_OP_AUX = 250,
    RDB_OP_SIZES = 251,
    RDB_OP_EXPIRES_MS = 252,
    RDB_OP_EXPIRES_S = 253,
    RDB_OP_DATABASE = 254,
    RDB_OP_END = 255,
};

enum {
    RDB_MAGIC_LEN = 9,   /* "REDIS0010" or "VALKEY080" */
    RDB_FOOTER_LEN = 10, /* of a payload: version and checksum */
    RDB_ID_LEN = 16,     /* of a stream id, big-endian */
    RDB_ENTRY_DELETED = 1,
    RDB_ENTRY_SAME_FIELDS = 2,
};

/* The value of a module is its id, and fields that each begin with one of these numbers. */
enum rdb_module_field {
    RDB_FIELD_END,
    RDB_FIELD_SIGNED,
    RDB_FIELD_UNSIGNED,
    RDB_FIELD_FLOAT,
    RDB_FIELD_DOUBLE,
    RDB_FIELD_STRING,
};

/* An id is the name of a type, followed by ten bits for the version of its encoding. This name is
 * "ReJSON-RL". Its encodings 2 and 3 begin with the text, and the later ones are binary. */
constexpr uint64_t RDB_JSON_NAME = 0x1178948e37e44b;
enum { RDB_ENCODING_BITS = 10, RDB_JSON_TEXT_EARLY = 2, RDB_JSON_TEXT = 3 };

static inline uint64_t rdb_json_id(unsigned encoding)
{
    return RDB_JSON_NAME << RDB_ENCODING_BITS | encoding;
}

static inline bool rdb_is_binary_json(uint64_t id)
{
    return id >> RDB_ENCODING_BITS == RDB_JSON_NAME && id > rdb_json_id(RDB_JSON_TEXT);
}

static inline uint64_t rdb_big_endian(struct bytes b)
{
    uint64_t value = 0;

    for (size_t i = 0; i < b.n; i++) {
        value = value << 8 | b.p[i];
    }
    return value;
}

/* Up to 8 bytes in two's complement. */
static inline int64_t rdb_little_endian(struct bytes b)
{
    uint64_t value = b.n > 0 && b.p[b.n - 1] >= 0x80 ? UINT64_MAX : 0;

    for (size_t i = b.n; i > 0; i--) {
        value = value << 8 | b.p[i - 1];
    }
    return (int64_t)value;
}

enum { RDB_BACK_LENGTH_MAX = 5 };

/* An element of a listpack ends with its own length. Before Redis 8.8 and Valkey 9.1, three lengths
 * had a needless zero in front, and each server refuses the form of the other. */
static inline struct bytes rdb_back_length(size_t n, bool is_old,
                                           uint8_t to[static RDB_BACK_LENGTH_MAX])
{
    const size_t m = n + is_old;
    const size_t size = 1U + (n > 127) + (m > 16383) + (m > 2097151) + (m > 268435455);

    for (size_t i = 0; i < size; i++) {
        to[i] = (uint8_t)((n >> (7 * (size - 1 - i)) & 0x7f) | (i > 0 ? 0x80 : 0));
    }
    return (struct bytes){to, size};
}

#endif
