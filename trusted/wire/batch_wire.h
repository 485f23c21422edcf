// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_BATCH_WIRE_H
#define TRUSTED_WIRE_BATCH_WIRE_H

/*
 * Bodies that speak of several keys: pages of a scan, multi-key reads and writes, and what replicas
 * ask each other for them. docs/internals/protocol/scan.md, SCAN-n.
 *
 * All are a head and a list. An item of a list has some of these fields, in this order:
 *
 *   state u8 | tag 16 | print u64 | ttl_ms u64 | key_len u16 | key | value_len u32 | value
 *
 * In LOOKED and PUSH the name of a write follows a state that has WIRE_NAMED.
 *
 *   client asks                                         is answered
 *   SCAN   flags u8 | keys_max u16 | bytes_max u32      PAGE     flags u8 | next | n u16 | items
 *          | low | high                                          (key; value and ttl_ms if asked)
 *   MGET   n u16 | items (key)                          VALUES   n u16 | items (state, value)
 *   MPUT   n u16 | items (state, key, value)            STATES   n u16 | items (state)
 *
 *   replica asks                                        is answered
 *   RANGE  flags u8 | keys_max u16 | bytes_max u32      SAME     empty
 *          | low | high | secret 16 | digest u64        LISTED   flags u8 | next | n u16 | items
 *          | count u16                                  (state, tag, key; with PRINTS print too)
 *   TAGS   n u16 | items (key)                          TAGGED   n u16 | items (tag)
 *   LOOK   n u16 | items (tag, key)                     LOOKED   n u16 | items (state, tag, value)
 *   PUSH   n u16 | items (state, tag, key, value)       PUSHED   n u16 | items (state)
 *
 * A SCAN with VERSIONS ends with own u64. Its PAGE has gc u32 | dropped u32 behind `next`, and
 * state and tag in its items, among which are the tombstones (TXN-9). A SCAN with PASSES ends with
 * own u64 | met_key u64, and is answered like any other (TXN-29).
 *
 * The keys_max of a SCAN or RANGE may have the bit SCAN_ALL_SHARDS (SCAN-13). From LEVEL_0_9 on,
 * that of an upward SCAN may have SCAN_FROM_RANDOM instead (SCAN-14).
 *
 * A PAGE with KINDS has kind u8 before each item (KND-4).
 *
 * low, high and next are bounds: len u16 | bytes, 0 to BOUND_MAX.
 */

#include "common/codec.h"
#include "common/limits.h"
#include "common/result.h"
#include "trusted/wire/tag.h"
#include "trusted/wire/write_name.h"

enum batch_fields {
    BATCH_STATE = 1 << 0,
    BATCH_TAG = 1 << 1,
    BATCH_PRINT = 1 << 2,
    BATCH_KEY = 1 << 3,
    BATCH_VALUE = 1 << 4,
    BATCH_TTL = 1 << 5,
    BATCH_NAME = 1 << 6,
    BATCH_KIND = 1 << 7,
};

/* The fields of each list. */
enum {
    BATCH_PAGE_KEYS = BATCH_KEY,
    BATCH_PAGE_VALUES = BATCH_KEY | BATCH_VALUE,
    BATCH_MGET = BATCH_KEY,
    BATCH_VALUES = BATCH_STATE | BATCH_VALUE,
    BATCH_MPUT = BATCH_STATE | BATCH_KEY | BATCH_VALUE,
    BATCH_STATES = BATCH_STATE,
    BATCH_LISTED = BATCH_STATE | BATCH_TAG | BATCH_KEY,
    BATCH_LISTED_PRINTS = BATCH_LISTED | BATCH_PRINT,
    BATCH_TAGS = BATCH_KEY,
    BATCH_TAGGED = BATCH_TAG,
    BATCH_LOOK = BATCH_TAG | BATCH_KEY,
    BATCH_LOOKED = BATCH_NAME | BATCH_STATE | BATCH_TAG | BATCH_VALUE,
    BATCH_PUSH = BATCH_NAME | BATCH_STATE | BATCH_TAG | BATCH_KEY | BATCH_VALUE,
    BATCH_PUSHED = BATCH_STATE,
};

/* `state` of LISTED and MPUT. That of PUSH is an enum value_form. */
enum {
    BATCH_LIVE = 0,
    BATCH_TOMBSTONE,
    BATCH_DAMAGED, /* LISTED: it does not open here */
    BATCH_DUE,     /* LISTED: live, but its stopwatch has run out here (EXP-4) */
};
/* `state` of LOOKED: enum peer_holds in the low bits, and flags as in HOLDS. SKIPPED: no room. */
enum {
    BATCH_LOOKED_SKIPPED = 0,
    BATCH_LOOKED_TOMBSTONE = 0x10,
    BATCH_LOOKED_HEADED = 0x20,
    BATCH_LOOKED_DUE = 0x40,
};

struct batch_item {
    uint8_t state;
    uint8_t kind;
    struct tag tag;
    uint64_t print;
    uint64_t ttl_ms;
    struct bytes key, value;
    struct write_name name;
};

/* n items that were checked once and are read one after another. */
struct batch_list {
    uint16_t n;
    unsigned fields;
    struct reader rest;
};

/* A round of collection takes more keys than other batches (COL-4). */
enum { BATCH_COLLECT_MAX = 4 * BATCH_KEYS_MAX };

static inline unsigned batch_keys_max(unsigned fields)
{
    return fields == BATCH_LOOK || fields == BATCH_LOOKED || fields == BATCH_STATES
               ? BATCH_COLLECT_MAX
               : BATCH_KEYS_MAX;
}

/* What an item takes on the wire. */
size_t batch_item_len(unsigned fields, const struct batch_item *m);
void batch_item_put(struct writer *w, unsigned fields, const struct batch_item *m);

/* n u16 | items, to the end of `r`: 1..batch_keys_max of them, or none if `may_be_empty`; keys of 1
 * to KEY_MAX bytes, values of at most VALUE_MAX, states below `states_n`. The list borrows. */
enum err batch_list_get(struct reader *r, unsigned fields, unsigned states_n, bool may_be_empty,
                        struct batch_list *ret);
/* The same for a body that is a list and nothing else. */
enum err batch_list_decode(struct bytes from, unsigned fields, unsigned states_n,
                           struct batch_list *ret);
/* False: that was the last one. */
bool batch_list_next(struct batch_list *l, struct batch_item *ret);

enum scan_flags {
    SCAN_DOWN = 1 << 0,     /* from high to low */
    SCAN_VALUES = 1 << 1,   /* RANGE: the digest covers the values too */
    SCAN_TTLS = 1 << 2,     /* SCAN: with the time that each key has left */
    SCAN_VERSIONS = 1 << 3, /* likewise */
    SCAN_RECORDS = 1 << 4,  /* likewise, without VALUES: records are listed too (TXN-12) */
    /* The answer INTENT has a list of keys as in MGET, not one key (TXN-22). */
    SCAN_INTENTS = 1 << 5,
    SCAN_SPACES = 1 << 6, /* likewise: keys outside of database 0 are listed too (KND-5) */
    SCAN_PASSES = 1 << 7, /* without VERSIONS: it may pass intents (TXN-29) */
};

enum { SCAN_FROM_RANDOM = 1 << 14, SCAN_ALL_SHARDS = 1 << 15 };
/* The answer to a scan across shards that has to be sent to each shard instead. */
#define SCAN_BY_SHARD ERR_CONFLICT

/* SCAN and RANGE: a piece of [low, high) in bytewise order. An empty high is above all keys. */
struct scan_ask {
    bool down, values, ttls, versions, records, intents, spaces, passes, spans_shards, from_random;
    uint16_t keys_max;  /* 1..BATCH_KEYS_MAX */
    uint32_t bytes_max; /* of keys and values; one key is answered whatever its size */
    struct bytes low, high;
    uint64_t own;     /* with versions: the ticket of the asking transaction, or 0 */
    uint64_t met_key; /* with passes: `own` is a txn_pass_word for the key of this digest, or 0 */
    /* RANGE: what the asker holds in all of [low, high) */
    uint8_t secret[16];
    uint64_t digest;
    uint16_t count;
};

enum { SCAN_ASK_MAX = 1 + 2 + 4 + 2 * (2 + BOUND_MAX) + 16, RANGE_ASK_MAX = SCAN_ASK_MAX + 16 + 2 };

/* MALFORMED unless low < high (or high is empty). */
enum err scan_ask_decode(struct bytes from, bool is_range, struct scan_ask *ret);
/* SCAN_ASK_MAX or RANGE_ASK_MAX bytes of room; returns the length. */
size_t scan_ask_encode(const struct scan_ask *m, bool is_range, struct mbytes to);

/* How many of the next `wanted` keys one of `parts_n` equal parts should be asked for. Keys are
 * hashed to parts. Three standard deviations are added to the mean, so that few scans need a second
 * round, and one key, which a merge reads ahead. */
static inline uint64_t scan_share(uint64_t wanted, uint32_t parts_n)
{
    const uint64_t mean = wanted / parts_n + 1;
    uint64_t margin = 1;

    while (margin * margin < 9 * mean) {
        margin++;
    }
    return mean + margin + 1;
}

enum page_flags {
    PAGE_MORE = 1 << 0,   /* the page ends before the range does: at `next` */
    PAGE_VALUES = 1 << 1, /* LISTED: prints */
    PAGE_TTLS = 1 << 2,
    PAGE_VERSIONS = 1 << 3,
    PAGE_KINDS = 1 << 4, /* Some item is no string. */
};

/* PAGE and LISTED. Without MORE it covers all that was asked. With MORE it covers [low, next), or,
 * downwards, [next, high): about keys beyond, an absent one included, it says nothing. */
struct scan_page {
    bool more, values, ttls, versions, kinds;
    uint32_t gc,
        dropped; /* the gc epoch, and the last one that may have dropped a key of the page */
    struct bytes next;
    struct batch_list list;
};

/* The bytes before the items; PAGE_HEAD_MAX bytes of room. */
enum { PAGE_HEAD_MAX = 1 + 2 + BOUND_MAX + 4 + 4 + 2 };
/* The fields of the items of a PAGE. */
unsigned scan_page_fields(const struct scan_page *m);
void scan_page_put_head(struct writer *w, const struct scan_page *m, uint16_t n);
enum err scan_page_decode(struct bytes from, bool is_listed, struct scan_page *ret);

#endif
