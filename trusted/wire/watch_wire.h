// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_WATCH_WIRE_H
#define TRUSTED_WIRE_WATCH_WIRE_H

/*
 * The messages of a feed: the subscriptions of one session in one group of a replica.
 * docs/internals/protocol/watch.md
 *
 *   WATCH    generation u32 | is_first u8 | orders        the body of CLIENT_WATCH
 *   order    kind u8 | id u64 | key_len u16 | key         none at all: a heartbeat
 *   answer   head | refusals
 *   refusal  id u64 | err u8
 *
 *   PUSH     head | notices                               a request of the replica to the client
 *   notice   id u64 | state u8 | tag 16 | ttl_ms u64 | key_len u16 | key
 *            The bit 0x80 of state: it follows a write, not the subscription.
 *   answer   one byte: 1, or 0 if the client has no such feed
 *
 *   head     WATCH_PUSH_MARK u8 | group u8 | generation u32 | epoch u64 | majority u8 | event u8
 */

#include "common/limits.h"
#include "trusted/wire/look_wire.h"

enum {
    WATCH_PUSH_MARK = 1,
    WATCH_BODY_MAX = 4096,
    WATCH_ASK_HEAD_LEN = 4 + 1,
    WATCH_ORDER_LEN = 1 + 8 + 2, /* and the key */
    WATCH_HEAD_LEN = 1 + 1 + 4 + 8 + 1 + 1,
    WATCH_NOTICE_LEN = 8 + 1 + TAG_WIRE_LEN + 8 + 2, /* and the key */
};

enum watch_order_kind { WATCH_ADD_KEY = 1, WATCH_ADD_PREFIX, WATCH_DROP };

struct watch_order {
    enum watch_order_kind kind;
    uint64_t id;
    struct bytes key;
};

struct watch_ask {
    uint32_t generation; /* not 0 */
    bool is_first;       /* It opens the feed, in the place of any earlier one. */
    struct bytes orders;
};

enum watch_feed_event {
    WATCH_FEED_GOES_ON = 0,
    WATCH_FEED_OVERFLOWED, /* Changes under prefixes were left out. */
    WATCH_FEED_ENDED,
};

struct watch_head {
    uint64_t epoch;
    uint32_t generation;
    uint8_t group, majority;
    enum watch_feed_event event;
};

struct watch_refusal {
    uint64_t id;
    enum err err; /* POLICY, ENCLAVE_MEMORY */
};

/* What one replica holds of a key. */
struct watch_notice {
    uint64_t id;
    enum look_state state; /* up to LOOK_ASK, which stands for an intent, too */
    struct tag tag;        /* the version of a live key, or the tag of a tombstone */
    uint64_t ttl_ms;       /* that is left here; 0: for ever */
    struct bytes key;      /* empty unless the subscription is of a prefix */
    bool follows_write;
};

void watch_ask_put_head(struct writer *w, const struct watch_ask *m);
/* Checks all orders. MALFORMED */
enum err watch_ask_decode(struct bytes from, struct watch_ask *ret);

/* The getters return false at the end, or for what is malformed; then the reader has failed. */
void watch_order_put(struct writer *w, const struct watch_order *m);
bool watch_order_get(struct reader *r, struct watch_order *ret);
void watch_head_put(struct writer *w, const struct watch_head *m);
bool watch_head_get(struct reader *r, struct watch_head *ret);
void watch_refusal_put(struct writer *w, const struct watch_refusal *m);
bool watch_refusal_get(struct reader *r, struct watch_refusal *ret);
void watch_notice_put(struct writer *w, const struct watch_notice *m);
bool watch_notice_get(struct reader *r, struct watch_notice *ret);

#endif
