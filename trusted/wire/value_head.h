// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_VALUE_HEAD_H
#define TRUSTED_WIRE_VALUE_HEAD_H

/*
 * What a value carries beside the client's bytes (EXP-1). Stores and messages between members treat
 * head and bytes as one value, and a flag beside it says that it has a head. Clients see no head.
 *
 *   stopwatch  ends_ms u64 | heard_ms u64 | copy u16 | witnesses u8     each replica has its own
 *   shared     parts u8 | since u32 | ttl_ms u64 | undone u32           equal under equal tags
 *
 * The bits of `parts` say that there is a lease, and that the bytes are an intent (txn_wire.h).
 * Its high four bits are the kind of the value (KND-1).
 */

#include "common/limits.h"
#include "trusted/wire/txn_wire.h"

static const uint64_t TTL_MS_MAX = INT64_MAX;

/* EXP-2: two timers agree if they differ by at most this and a round trip. */
static inline bool time_left_agrees(uint64_t a_ms, uint64_t b_ms, uint64_t round_trip_ns)
{
    enum { AGREE_MS = 50, NS_PER_MS = 1000000 };

    return (a_ms == 0) == (b_ms == 0) &&
           (a_ms > b_ms ? a_ms - b_ms : b_ms - a_ms) <= AGREE_MS + round_trip_ns / NS_PER_MS;
}

/* EXP-15: in a request, the highest bit of a time to live says that sent_date_ms u64 follows. */
static inline void put_ttl(struct writer *w, uint64_t ttl_ms, uint64_t sent_date_ms)
{
    put_u64(w, sent_date_ms == 0 ? ttl_ms : ttl_ms | ~TTL_MS_MAX);
    if (sent_date_ms != 0) {
        put_u64(w, sent_date_ms);
    }
}

static inline uint64_t get_ttl(struct reader *r, uint64_t *ret_sent_date_ms)
{
    const uint64_t word = get_u64(r);

    *ret_sent_date_ms = 0;
    if (word > TTL_MS_MAX) {
        *ret_sent_date_ms = get_u64(r);
        r->failed |= *ret_sent_date_ms == 0;
    }
    return word & TTL_MS_MAX;
}

enum value_form { VALUE_PLAIN = 0, VALUE_TOMBSTONE, VALUE_HEADED };

/* The form of anything that has the fields `tombstone` and `headed`. */
#define FORM_OF(m) ((enum value_form)((m)->tombstone | (m)->headed << 1))

enum {
    VALUE_PART_LEASE = 1,
    VALUE_PART_INTENT = 2,
    VALUE_PART_WAS_ABSENT = 4,
    VALUE_KIND_SHIFT = 4, /* in `parts`, and in every other byte that a kind shares */
    VALUE_KIND_MAX = 7,
    VALUE_BELOW_KIND = (1 << VALUE_KIND_SHIFT) - 1,
    VALUE_STOPWATCH_LEN = 8 + 8 + 2 + 1,
    VALUE_HEAD_LEN = VALUE_STOPWATCH_LEN + 1 + 4 + 8 + 4,
};

/* Times are those of the replica that stores it. A receiver ignores the sender's stopwatch, except
 * in a page of a copy, where ends_ms is the time that is left (EXP-6), and in a direct proposal,
 * where it is the time that the client expects to be left, or 0 (EXP-11). The
 * heard_ms in a page is the age of an intent (TXN-30). A stored intent packs more into that word
 * (abd_intent_watch.h). */
struct stopwatch {
    uint64_t ends_ms;
    uint64_t heard_ms; /* the latest end that one of the witnesses has named */
    uint16_t copy;     /* in which they were heard */
    uint8_t witnesses;
};

/* EXP-15: a stopwatch with this `copy` and no witnesses has in heard_ms the date
 * at which its write was sent. A receiver uses that date. */
enum { STOPWATCH_DATED = 1 };

static inline struct stopwatch stopwatch_sent_at(uint64_t sent_date_ms)
{
    return (struct stopwatch){.heard_ms = sent_date_ms,
                              .copy = sent_date_ms == 0 ? 0 : STOPWATCH_DATED};
}

/* 0: it has no such date. */
static inline uint64_t stopwatch_sent_date(const struct stopwatch *w)
{
    return w->copy == STOPWATCH_DATED && w->witnesses == 0 ? w->heard_ms : 0;
}

struct value_head {
    struct stopwatch watch;
    uint32_t since;             /* rmwc of the write that set the time to live */
    uint32_t undone;            /* The version is so many tags back (TXN-7). */
    uint64_t ttl_ms;            /* 0: no lease */
    bool is_intent, was_absent; /* The rest speaks of the old value, if there was one. */
    uint8_t kind;               /* 0: a string; otherwise the root of an object (OBJ-8). */
};

/* Whether `value` begins with a well-formed head. */
bool value_head_is_legal(struct bytes value);
struct value_head value_head_decode(const uint8_t from[static VALUE_HEAD_LEN]);
void value_head_encode(const struct value_head *h, uint8_t to[static VALUE_HEAD_LEN]);

static inline bool value_is_intent(const uint8_t head[static VALUE_HEAD_LEN])
{
    return (head[VALUE_STOPWATCH_LEN] & VALUE_PART_INTENT) != 0;
}

static inline uint8_t value_kind(bool headed, const uint8_t *value)
{
    return headed ? value[VALUE_STOPWATCH_LEN] >> VALUE_KIND_SHIFT : 0;
}

static inline uint64_t value_ttl_ms(const uint8_t head[static VALUE_HEAD_LEN])
{
    uint64_t ms;

    memcpy(&ms, head + VALUE_STOPWATCH_LEN + 1 + 4, sizeof(ms));
    return ms;
}

/* By how much an intent may be longer than a value with a head. */
static inline uint32_t value_intent_extra(uint32_t value_max)
{
    uint32_t extra = value_max + TXN_PLACE_LEN;

    return extra < VALUE_MAX - value_max ? extra : VALUE_MAX - value_max;
}

/* A lease is named by the tag of the write that began it. `tag` is that of the value. */
static inline struct tag value_lease(struct tag tag, const struct value_head *h)
{
    return tag_before(tag, tag.rmwc - h->since);
}

/* How many writes have passed the lease on. This must not run over, or it would be a new one. */
static inline uint32_t value_lease_age(struct tag tag, const struct value_head *h)
{
    return h->ttl_ms == 0 ? 0 : tag.rmwc - h->since;
}

/* The client's bytes. */
static inline struct bytes value_body(bool headed, struct bytes value)
{
    return headed ? (struct bytes){value.p + VALUE_HEAD_LEN, value.n - VALUE_HEAD_LEN} : value;
}

/* What all replicas agree on. */
static inline struct bytes value_shared(bool headed, struct bytes value)
{
    return headed ? (struct bytes){value.p + VALUE_STOPWATCH_LEN, value.n - VALUE_STOPWATCH_LEN}
                  : value;
}

/* Whether a member can have sent this in a cluster whose clients write up to value_max bytes. */
static inline bool value_is_legal(enum value_form form, struct bytes value, uint32_t value_max)
{
    if (form == VALUE_PLAIN) {
        return value.n <= value_max;
    }
    if (form == VALUE_TOMBSTONE) {
        return value.n == 0;
    }
    return form == VALUE_HEADED && value_head_is_legal(value) &&
           (value.n - VALUE_HEAD_LEN <= value_max ||
            (value_is_intent(value.p) &&
             txn_intent_is_legal(value_body(true, value), value_max, value_max)));
}

#endif
