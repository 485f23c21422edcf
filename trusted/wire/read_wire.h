// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_READ_WIRE_H
#define TRUSTED_WIRE_READ_WIRE_H

/*
 * The bodies of CLIENT_READ. An atomic read returns several keys as they were at
 * one instant. docs/internals/protocol/atomic-reads.md
 *
 *   READ     flags u8 | n u16 | n times: key_len u16 | key
 *            flags: 1 with values; 2 with times to live;
 *            4 the keys are followed by n times tag 16: a version whose value is left out (PCH-4);
 *            8 the client finds the home's usual partner slow (ATR-4);
 *            16 the keys may lie in any shards of their group (ATR-6)
 *   RESULTS  n u16 | n times: state u8 | tag 16 | value_len u32 | value; with times: left_ms u64
 *            These are the first n keys. The state and its kind are as in look_wire.h, but never
 *            ASK or INTENT. A value that is left out has the length READ_VALUE_KNOWN.
 *
 * The replica that gets a READ appends what it stores, and sends the request on to its partner:
 *
 *   CHECK    READ | epoch u64 | gc u32 | n u16 | [path u8] | n times: state u8 | tag 16
 *            The highest bit of n says that `path` follows (ATR-7). That is the
 *            set of the places that store these versions. Without it, that is only the sender.
 *            across shards `gc` is 0, and the gc u32 of each shard of the node follows
 *   CHECKED  n u16: the partner stores the same for so many keys; with times, n times: left_ms u64
 */

#include "common/codec.h"
#include "trusted/wire/look_wire.h"

enum {
    READ_KEYS_MAX = 1024,
    READ_RESULTS_MAX = 512 << 10,
    READ_HEAD_LEN = 1 + 2,
    READ_CHECK_HEAD_LEN = 8 + 4 + 2, /* without a path */
    READ_CHECK_HAS_PATH = 1 << 15,
    READ_COUNT_LEN = 2,
    READ_STAMP_LEN = 4,
};

/* How many bytes the keys of a request may have with their lengths, so that its CHECK still is a
 * message in a cluster with this value_max. */
static inline size_t read_key_bytes_max(uint32_t value_max)
{
    enum { USUAL_MAX = 256 << 10 };
    const size_t room = message_max_for(value_max) - MESSAGE_HEAD_MAX - READ_HEAD_LEN -
                        READ_CHECK_HEAD_LEN - READ_KEYS_MAX * (TAG_WIRE_LEN + LOOK_ITEM_LEN);

    return room < USUAL_MAX ? room : USUAL_MAX;
}

static const uint32_t READ_VALUE_KNOWN = UINT32_MAX;

enum read_flag {
    READ_FLAG_VALUES = 1,
    READ_FLAG_TIMES = 2,
    READ_FLAG_KNOWN = 4,
    READ_FLAG_OTHER_PARTNER = 8,
    READ_FLAG_SHARDS = 16,
    READ_FLAGS_ALL = 31,
};

/* A READ or a CHECK. All bytes are borrowed. */
struct read_request {
    bool values, times, wants_other_partner, spans_shards;
    uint32_t n;
    struct bytes keys;  /* valid for read_key_next */
    struct bytes known; /* empty, or TAG_WIRE_LEN for each key */
    /* Only in a CHECK. */
    uint64_t epoch;
    uint32_t gc;
    uint8_t path;          /* 0: the sender is the first replica */
    size_t check_len;      /* of all that follows the READ */
    uint32_t versions_n;   /* at most n */
    struct bytes versions; /* LOOK_ITEM_LEN for each */
    struct bytes stamps;   /* across shards: READ_STAMP_LEN for each shard */
};

struct read_result {
    struct look_item item;
    bool is_known;   /* The key has the version that the request named, so its value is left out. */
    uint64_t ttl_ms; /* 0: the key has none, or the request did not ask */
};

/* MALFORMED. */
enum err read_request_decode(struct bytes from, bool is_check, struct read_request *ret);

/* Writes what a CHECK has before its versions: READ_CHECK_HEAD_LEN bytes, and the path unless that
 * is 0. */
void read_check_put_head(struct writer *w, uint64_t epoch, uint32_t gc, uint16_t n, uint8_t path);

static inline size_t read_check_head_len(uint8_t path)
{
    return READ_CHECK_HEAD_LEN + (path != 0 ? 1U : 0U);
}

static inline struct bytes read_key_next(struct reader *keys)
{
    return get_bytes(keys, get_u16(keys));
}

/* Takes one of the RESULTS from the front of `from`. Returns false if it is malformed. */
bool read_result_next(struct reader *from, bool has_times, struct read_result *ret);

#endif
