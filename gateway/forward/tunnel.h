// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_FORWARD_TUNNEL_H
#define GATEWAY_FORWARD_TUNNEL_H

/*
 * FWD-4: one end of a tunnel, as an ordered stream of records in each direction.
 *
 *   message   offset u64 | the bytes that this end has received u64 | bytes of the stream
 *   record    kind u8 | length u32 | body
 *
 * A message without bytes of the stream is a heartbeat.
 */

#include "gateway/forward/forward.h"
#include "trusted/wire/tunnel_wire.h"

/* The bodies. A "field" is a length u32 and so many bytes. */
enum record_kind {
    /* From the sender. */
    RECORD_STEPS =
        1,         /* sequence u32 | the position of the first u32 | ledger u32 | steps (steps.c) */
    RECORD_RECALL, /* sequence u32 */
    RECORD_SENDER, /* before steps: its Unix time, the cluster's date, the tunnel's age; u64 ms */
    RECORD_LEDGER, /* ledger u32 | the lease's key, a field | its version 16 | secret 32 */
    RECORD_SLOTS,  /* ledger u32 | the serial number u32 of each further slot */
    RECORD_LEDGER_END, /* ledger u32 */
    /* From the executor. */
    RECORD_RESULTS,   /* entries (results.c) that no slot has */
    RECORD_COMMITTED, /* ledger u32 | slot u32 | number u64 | proof u64 | the slot's entries */
    RECORD_RETURN,    /* sequence u32 | where they run next, an enum step_route u8 */
    RECORD_MOVED,     /* Empty. The executor believes that another gateway is the executor. */
    RECORD_GIVEN_UP,  /* Empty. The executor returns all further steps of this tunnel. */
};

struct forwarding;

struct tunnel {
    struct forwarding *forwarding;
    LIST_ENTRY(tunnel) link;
    TAILQ_ENTRY(tunnel) due_link;
    struct memory memory; /* If it has failed, neither stream is complete. */
    uint64_t id;
    uint32_t place; /* of its relay */
    bool is_incoming, is_due;
    bool is_refused; /* The relay takes no more messages. */
    bool is_stopped; /* This end sends no more messages. */

    /* What this end writes. Offsets count from the beginning of the stream. */
    struct buffer log; /* from `acknowledged` on */
    uint64_t acknowledged, sent;
    LIST_HEAD(, tunnel_message) flying;
    size_t flying_n;
    bool owes_heartbeat;

    /* What it reads. */
    struct buffer input;
    LIST_HEAD(, tunnel_message) early; /* These have overtaken another. */
    uint64_t received, received_told;
    bool was_heard;

    /* On the clock of `struct forwarding`. */
    uint64_t heard_ms, sent_ms, retry_ms;
    uint64_t progress_ms; /* The other end has acknowledged more, or had nothing left to. */
};

void tunnel_init(struct tunnel *t, struct forwarding *f, uint64_t id, uint32_t place);
void tunnel_fini(struct tunnel *t);
/* Has the next turn read its records and send what it has. */
void tunnel_wake(struct tunnel *t);

/* ---- writing ---- */

/* Append the body to t->log, and pass the result to tunnel_end_record. */
size_t tunnel_begin_record(struct tunnel *t, enum record_kind kind);
void tunnel_end_record(struct tunnel *t, size_t at);
void tunnel_flush(struct tunnel *t);
void tunnel_stop(struct tunnel *t);
/* Call this at least every few milliseconds while tunnel_has_work. */
void tunnel_tick(struct tunnel *t, bool has_steps);
bool tunnel_has_work(const struct tunnel *t);

static inline uint64_t tunnel_written(const struct tunnel *t)
{
    return t->acknowledged + buffer_length(&t->log);
}

/* ---- reading ---- */

void tunnel_receive(struct tunnel *t, struct bytes message);
/* Passes each whole record to `take`, which returns false if it is malformed. That fails the
 * tunnel's memory, because nothing after it can be trusted. */
void tunnel_read(struct tunnel *t,
                 bool (*take)(struct tunnel *t, enum record_kind kind, struct reader *body));

/* ---- the parts of records ---- */

static inline void append_u8(struct buffer *b, uint8_t v)
{
    buffer_append(b, (struct bytes){&v, sizeof(v)});
}

static inline void append_u32(struct buffer *b, uint32_t v)
{
    buffer_append(b, (struct bytes){(const uint8_t *)&v, sizeof(v)});
}

static inline void append_u64(struct buffer *b, uint64_t v)
{
    buffer_append(b, (struct bytes){(const uint8_t *)&v, sizeof(v)});
}

static inline void append_field(struct buffer *b, struct bytes v)
{
    append_u32(b, (uint32_t)v.n);
    buffer_append(b, v);
}

static inline struct bytes get_field(struct reader *r)
{
    return get_bytes(r, get_u32(r));
}

#endif
