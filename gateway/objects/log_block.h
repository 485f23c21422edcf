// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_LOG_BLOCK_H
#define GATEWAY_OBJECTS_LOG_BLOCK_H

/*
 * The stored format of the access log (LOG-1), which gateways write and `avocado` reads. Pure.
 *
 *   key    the head of KEY_SPACE_ACCESS_LOG, position (u64, big-endian)
 *   block  version (u8), flags (u8), run (u64), serial (u64), Unix ms (u64), clock (u32),
 *          gateway (text), events
 *   event  length of the rest (u16), type, outcome, context, database (u8 each), clock (u32),
 *          user, address, command (text each), number (u32), the start of the key
 *   text   length (u8), bytes
 *
 * A login or a command without a key whose number is not 0 is a summary of that many events
 * (LOG-10). In place of a key it has the clock of the first of them (u32) and flags (u8).
 *
 * A clock is the low half of the gateway's monotonic milliseconds. An event gets its date from the
 * block, because the gateway may not know the cluster's date before it writes.
 */

#include "common/codec.h"
#include "trusted/wire/key_space.h"

enum {
    LOG_KEY_LEN = KEY_SPACE_HEAD_LEN + 8,
    LOG_TEXT_MAX = UINT8_MAX,
    LOG_EVENT_KEY_MAX = 1024,
    LOG_HEAD_MAX = 31 + LOG_TEXT_MAX,
    /* A gateway writes a block at least this often, so that readers notice when it has gone. */
    LOG_HEARTBEAT_MS = 10000,
    /* LOG-6: commands on recorded keys wait while an event or a heartbeat is later than this. */
    LOG_LAG_MS = 2000,
    LOG_SUMMARY_LEN = 5,
};

enum log_type {
    LOG_START,   /* The gateway begins to record. */
    LOG_STOP,    /* It has written all its events, and records no more. */
    LOG_DROPPED, /* It could not record `number` events. */
    LOG_LOGIN,
    LOG_COMMAND, /* without a key */
    LOG_KEY,     /* One key of a command. The whole key has `number` bytes. */
    LOG_TYPES_N
};

enum log_outcome { LOG_OK, LOG_DENIED, LOG_ERROR, LOG_UNAVAILABLE, LOG_UNKNOWN, LOG_OUTCOMES_N };
enum log_context { LOG_TOPLEVEL, LOG_MULTI, LOG_SCRIPT, LOG_CONTEXTS_N };

struct log_event {
    enum log_type type;
    enum log_outcome outcome;
    enum log_context context;
    uint8_t database;
    uint32_t clock_ms, number;
    struct bytes user, address;
    struct bytes command; /* of a login: its method */
    struct bytes key;
};

struct log_summary {
    uint32_t first_clock_ms;
    bool has_recorded_keys; /* Some of the events had one. */
};

struct log_block {
    uint64_t run;    /* a random number for the gateway's process */
    uint64_t serial; /* counts the blocks of the run from 0 */
    uint64_t unix_ms;
    uint32_t clock_ms; /* at that date */
    bool may_overlap;  /* An earlier process with this name may still be serving. */
    struct bytes gateway;
    struct bytes events;
};

struct bytes log_key(uint64_t position, uint8_t to[static LOG_KEY_LEN]);
/* False: it is no key of a block. */
bool log_key_position(struct bytes key, uint64_t *ret);

/* The position of the next block. The constant stands for what the store needs for a key. */
static inline uint64_t log_position_after(uint64_t position, size_t block_len)
{
    return position + block_len + 128;
}

/* Texts and keys that are too long are cut. `to` has log_event_len bytes. */
size_t log_event_len(const struct log_event *v);
void log_event_encode(const struct log_event *v, uint8_t *to);
/* Takes the next event off *events. False: there is none, or it is malformed and stays there. */
bool log_event_next(struct bytes *events, struct log_event *ret);
/* The longest start of these well-formed events that has whole ones and at most `most` bytes. */
struct bytes log_events_within(struct bytes events, size_t most);

struct bytes log_summary_encode(const struct log_summary *s, uint8_t to[static LOG_SUMMARY_LEN]);
/* Returns false if the event is not a summary. */
bool log_summary_decode(const struct log_event *v, struct log_summary *ret);

/* Writes all of a block but its events, and returns the length. */
size_t log_block_encode_head(const struct log_block *b, uint8_t to[static LOG_HEAD_MAX]);
/* False: the block or one of its events is malformed. */
bool log_block_decode(struct bytes from, struct log_block *ret);

static inline uint64_t log_event_unix_ms(const struct log_block *b, const struct log_event *v)
{
    return b->unix_ms - (uint32_t)(b->clock_ms - v->clock_ms);
}

#endif
