// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_CLIENT_WIRE_H
#define TRUSTED_WIRE_CLIENT_WIRE_H

/*
 * What clients ask a shard, as RPC request and response bodies. docs/internals/protocol/client.md,
 * CLI-n.
 *
 *   request   op u8 | group u8 | timeout_ms u16 | knows u16 | key_len u16 | key | value
 *             knows: 1, which a receiver ignores (KND-3); 3 if the version of a SET is followed by
 *             a patch (PCH-3)
 *             group: of a batch, whose keys are all of one; zero where there is a key
 *   RMW       op 4  | flags u8 (zero) | timeout_ms u16 | knows u16 | key_len u16 |
 *             kind u8 | delta i64 | expect_len u32 | key | expected value | new value
 *             The delta of SET, DELETE, EXPIRE and PLACE is 0 or the proof of a commit (TXN-28).
 *   terms     when u8 | flags u8 | ttl_ms u64: before the key, if op has the bit 0x80 (CLI-40)
 *             The high four bits of `when` are the kind of the new value.
 *             The highest bit of ttl_ms says that sent_date_ms u64 follows.
 *   name      write_name.h: behind the terms, if op has the bit 0x40 (ONCE-1)
 *             The bit 0x20 of op is set, and a receiver ignores it (TXN-16).
 *             The bit 0x10 says that the client reads for a transaction (DUR-20).
 *   response  status u8 (enum err) | flags u8 | tag 16 | value
 *             flags: 1 there was no old value; of POLICY the rights that the asker lacks
 *             2: ttl_ms u64 follows the value
 *             4: this is the verdict on a repetition
 *             high four bits: the kind of the value that was found
 *             TIMEOUT, and OK to CLOCK: tag.ts is the time of the group (ONCE-2), and
 *             tag.writer is 1 if the replica is durable (STG-19)
 *             NOT_FOUND without a tombstone: tag.ts is the gc epoch (TXN-8)
 *             EPOCH: the replica does not serve this key, in the epoch that stands in tag.ts
 */

#include "common/limits.h"
#include "common/result.h"
#include "trusted/wire/tag.h"
#include "trusted/wire/value_head.h"
#include "trusted/wire/write_name.h"

enum client_op {
    CLIENT_GET = 1,
    CLIENT_PUT,
    CLIENT_DELETE,
    CLIENT_RMW,
    /* Of several keys: no key; the value is a body of batch_wire.h, in the answer too, or of
     * look_wire.h. */
    CLIENT_SCAN,
    CLIENT_MGET,
    CLIENT_MPUT,
    CLIENT_LOOK,         /* CLI-19: what this replica alone holds of several keys (look_wire.h) */
    CLIENT_CLOCK,        /* The time of a group; no key and no value */
    CLIENT_VIEW,         /* Like a batch: a step of a read view (view_wire.h) */
    CLIENT_WATCH,        /* Like a batch: subscriptions (watch_wire.h) */
    CLIENT_CHANNEL = 12, /* Like a batch of group 0: channel_wire.h */
    CLIENT_TUNNEL,       /* Like a batch of group 0: tunnel_wire.h */
};

/* What a read-modify-write does. Its answer has a value where it says so. */
enum client_rmw {
    CLIENT_RMW_CAS = 1, /* new if the value is `expect`; else MISMATCH with the value, NOT_FOUND */
    CLIENT_RMW_PUT_NEW, /* new if there is none; else MISMATCH with the value */
    CLIENT_RMW_INCR,    /* adds delta to a decimal int64, absent being 0: the sum as text, or
                            NOT_NUMBER, OVERFLOW */
    CLIENT_RMW_APPEND,  /* new behind the value: the length as decimal text, or TOO_BIG */
    CLIENT_RMW_GET_SET, /* new: the old value, or the flag ABSENT */
    CLIENT_RMW_DELETE_IF, /* deletes if the value is `expect`; else MISMATCH with it, NOT_FOUND */
                          /* These, INCR and APPEND take terms. */
    CLIENT_RMW_SET,       /* new */
    CLIENT_RMW_DELETE,    /* deletes, or NOT_FOUND */
    CLIENT_RMW_EXPIRE,    /* the same bytes with the time to live of the terms, or NOT_FOUND */
    CLIENT_RMW_TXN,       /* a step of a transaction: txn_wire.h */
    CLIENT_RMW_COMMIT,    /* A staged commit (commit_wire.h) */
};

enum { CLIENT_RMW_END = CLIENT_RMW_COMMIT + 1 };

enum client_when {
    CLIENT_ALWAYS = 0,
    CLIENT_IF_ABSENT,
    CLIENT_IF_PRESENT,
    CLIENT_IF_VERSION, /* `expect` is a tag; the zero tag stands for an absent key */
    CLIENT_IF_VALUE,
};

enum client_term_flags {
    CLIENT_RETURN_OLD = 1,
    CLIENT_KEEP_TTL = 2,
    CLIENT_RETURN_TTL = 4,
    CLIENT_TTL_IF_NEW = 8, /* A key that exists keeps its time to live. */
    CLIENT_NO_VALUE = 16,  /* GET: the answer leaves the value out (CLI-41). */
    CLIENT_ANY_KIND = 32,  /* It may compare and return any value (KND-2). */
    /* SET with KEEP_TTL: only if the key has about ttl_ms left (EXP-11). */
    CLIENT_IF_TIME_LEFT = 64,
    /* DELETE with IF_ABSENT: it writes a tombstone and ends OK (GW-33). */
    CLIENT_EVEN_IF_ABSENT = 128,
};

/* CLI-40: the condition of a request, the time to live of what it writes, and what else it wants
 * to be told. All zero: it has no terms. */
struct client_terms {
    uint64_t ttl_ms;       /* at most TTL_MS_MAX */
    uint64_t sent_date_ms; /* If not 0, the new time to live counts from this date (EXP-15). */
    uint8_t when;          /* enum client_when */
    uint8_t flags;         /* enum client_term_flags */
    uint8_t kind;          /* PUT, SET: of the new value */
};

static inline bool client_has_terms(const struct client_terms *t)
{
    return (t->ttl_ms | t->sent_date_ms | t->when | t->flags | t->kind) != 0;
}

/* What the answer OK of a read-modify-write carries. */
enum rmw_result { RMW_RESULT_NOTHING, RMW_RESULT_NUMBER, RMW_RESULT_OLD_VALUE };

/* CLI-16: the parts that a kind has, and how it may end. Clients and replicas judge by this; what
 * the kind does to a value is a function in trusted/abd/rmw/abd_rmw_eval.c. */
struct rmw_rule {
    enum rmw_result result;
    bool has_expected, has_value, has_delta;
    bool may_mismatch, may_be_absent, needs_number;
    bool keeps_ttl;     /* unless the terms name another */
    uint8_t term_flags; /* that it takes; 0: it takes no terms at all */
};

extern const struct rmw_rule rmw_rules[CLIENT_RMW_END];

/* The row of `kind`, with what the terms add to it. */
static inline struct rmw_rule rmw_rule_of(enum client_rmw kind, const struct client_terms *t)
{
    struct rmw_rule rule = rmw_rules[kind];

    if (t->when != CLIENT_ALWAYS) {
        rule.has_expected = t->when == CLIENT_IF_VERSION || t->when == CLIENT_IF_VALUE;
        rule.may_mismatch = t->when != CLIENT_IF_PRESENT;
        rule.may_be_absent = rule.may_be_absent || t->when != CLIENT_IF_ABSENT;
    }
    if ((t->flags & CLIENT_RETURN_OLD) != 0) {
        rule.result = RMW_RESULT_OLD_VALUE;
    }
    return rule;
}

static inline bool rmw_is_known(enum client_rmw kind)
{
    return kind >= CLIENT_RMW_CAS && (int)kind < CLIENT_RMW_END;
}

static inline bool client_op_is_batch(enum client_op op)
{
    return op >= CLIENT_SCAN && op <= CLIENT_TUNNEL && op != CLIENT_CLOCK;
}

enum {
    CLIENT_FLAG_ABSENT = 1, /* response: there was no old value */
    CLIENT_FLAG_TTL = 2,    /* response: ttl_ms follows the value */
    CLIENT_FLAG_VERDICT = 4,
    CLIENT_KNOWS_KINDS = 1,
    CLIENT_SENDS_PATCH = 2,
    CLIENT_OP_NEEDS_FLUSH = 0x10,
    CLIENT_OP_KNOWS_INTENTS = 0x20,
    CLIENT_OP_NAMED = 0x40,
    CLIENT_OP_TERMS = 0x80, /* request: terms follow the head */
    CLIENT_RIGHTS = 0x0f,   /* flags of a response POLICY: what the asker lacks, access.md */

    CLIENT_TIMEOUT_MS_MAX = 60000,
    CLIENT_REQUEST_HEAD_LEN = 1 + 1 + 4 + 2,
    CLIENT_RMW_HEAD_LEN = CLIENT_REQUEST_HEAD_LEN + 1 + 8 + 4,
    CLIENT_TERMS_MAX = 1 + 1 + 8 + 8,
    CLIENT_TTL_LEN = 8,
    CLIENT_REQUEST_HEAD_MAX = CLIENT_RMW_HEAD_LEN + CLIENT_TERMS_MAX + WRITE_NAME_LEN,
    CLIENT_NUMBER_MAX = 20, /* bytes of a decimal int64 */
    CLIENT_RESPONSE_HEAD_LEN = 1 + 1 + TAG_WIRE_LEN,
    CLIENT_BODY_MAX = MESSAGE_MAX - MESSAGE_HEAD_MAX,
};

struct client_request {
    enum client_op op;
    uint32_t timeout_ms; /* how long the asker will wait; 1..CLIENT_TIMEOUT_MS_MAX */
    struct bytes key;    /* 1..KEY_MAX bytes, any values; a batch has none */
    struct bytes value;  /* PUT: at most VALUE_MAX; RMW: the expected value, then the new one; a
                            batch: its body */
    enum client_rmw rmw; /* RMW, and what follows */
    uint32_t expect_len;
    int64_t delta;
    struct client_terms terms; /* GET, PUT, RMW */
    struct write_name name;    /* PUT, DELETE, RMW, and the first attempt of MPUT */
    uint8_t group;             /* of a batch: below GROUPS_MAX */
    bool needs_flush, is_patch;
    uint8_t owner_min; /* not on the wire; SCAN: pages of shorter keys are not listed (KND-6) */
    uint32_t old_max;  /* not on the wire; GET_SET: the longest old value that there is room to
                         answer with, 0: any */
    bool has_no_space; /* not on the wire: a new attempt is to be refused (SPC-3) */
};

/* SPC-6: the tag of the answer HOST_MEMORY if it is disks that are full. */
static const struct tag CLIENT_TAG_DISK_FULL = {.rmwc = 1};
/* TXN-32: the tag of the answer BUSY if a live transaction has fenced the key. */
static const struct tag CLIENT_TAG_FENCED = {.rmwc = 2};
/* CLI-53: the `rmwc` of the answer UNAVAILABLE if a get has run out of time in its write-back. The
 * tag's `ts` is then the length of the value. */
constexpr uint32_t CLIENT_RMWC_WRITE_BACK = 3;

/* Of an RMW, within its value. */
static inline struct bytes client_request_expect(const struct client_request *m)
{
    return (struct bytes){.p = m->value.p, .n = m->expect_len};
}

static inline struct bytes client_request_new(const struct client_request *m)
{
    return (struct bytes){.p = m->value.p == NULL ? NULL : m->value.p + m->expect_len,
                          .n = m->value.n - m->expect_len};
}

/* The bytes that count against the cluster's value_max: a version and a step do not. */
static inline size_t client_request_size(const struct client_request *m)
{
    if (m->rmw == CLIENT_RMW_TXN) {
        return m->value.n > TXN_PLACE_LEN ? m->value.n - TXN_PLACE_LEN : 0;
    }
    return m->value.n - (m->terms.when == CLIENT_IF_VERSION ? m->expect_len : 0);
}

/* TXN-28: whether its delta is the proof of a commit, by which it may settle an intent first. */
static inline bool client_request_has_proof(const struct client_request *m)
{
    return m->delta != 0 && m->op == CLIENT_RMW && m->rmw >= CLIENT_RMW_SET;
}

struct client_response {
    enum err status;    /* OK, NOT_FOUND (get and RMW), or why not */
    bool absent;        /* RMW GET_SET, OK: there was no old value */
    bool is_verdict;    /* It speaks for all attempts at the write (ONCE-7). */
    uint8_t kind;       /* of `value`, or of the value that a GET or a refusal has found */
    uint8_t lacks;      /* POLICY: rights (access.md) that the asker's certificate does not give */
    struct tag tag;     /* of the value read or written; zero when there is none */
    struct bytes value; /* GET or batch with OK; RMW with OK or MISMATCH */
    uint64_t ttl_ms;    /* RETURN_TTL, with OK or MISMATCH: what is left; 0: for ever */
};

/* CLI-2: what both ends hold to be one request. */
bool client_request_is_legal(const struct client_request *m);
/* The bytes before the key, at most CLIENT_REQUEST_HEAD_MAX: how many. The whole body is
 * head ‖ key ‖ value. */
size_t client_request_encode_head(const struct client_request *m,
                                  uint8_t to[static CLIENT_REQUEST_HEAD_MAX]);
enum err client_request_decode(struct bytes from, struct client_request *ret);

/* The bytes before the value; the whole body is head ‖ value, and ttl_ms unless it is 0. */
void client_response_encode_head(const struct client_response *m,
                                 uint8_t to[static CLIENT_RESPONSE_HEAD_LEN]);
enum err client_response_decode(struct bytes from, struct client_response *ret);

#endif
