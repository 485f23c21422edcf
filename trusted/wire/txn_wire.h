// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_TXN_WIRE_H
#define TRUSTED_WIRE_TXN_WIRE_H

/*
 * The bytes of transactions: docs/internals/protocol/txn.md. A step is the end of the value of a
 * read-modify-write of the kind CLIENT_RMW_TXN, and its last byte says which one it is.
 *
 *   notice       record u64 | number u32 | ticket u64 | birth u64 | patience_ms u16
 *   PLACE, HOLD  new value | notice | proof of abort u64 | proof of commit u64 | version 16 |
 *                ttl_ms u64 | length of the new value u32 | flags u8 | kind u8
 *   other steps  secret 16 | record u64 | number u32 | ticket u64 | proof u64 | flags u8 | kind u8
 *
 *   intent       head (value_head.h) | old value | the PLACE or HOLD as it was sent
 *   record       secret 16 | number u32 | committed u8
 *
 * PLACE and HOLD answer the version that they stand on, DECIDE and ABORT a proof u64, or the
 * latter a stamp. The answer INTENT has a notice, and to a batch the key behind it.
 *
 *   between members    TXN_ABSENCE_MARK | key 16        (TXN-19)
 */

#include "common/limits.h"
#include "common/result.h"
#include "common/siphash.h"
#include "trusted/wire/tag.h"

#define TXN_RECORD_PREFIX "\xff\xff\xfe\x00\x9d\x41\xc7\x1b/record/"

enum {
    TXN_PREFIX_LEN = sizeof(TXN_RECORD_PREFIX) - 1,
    TXN_RECORD_KEY_LEN = TXN_PREFIX_LEN + 8,
    TXN_RECORD_LEN = SIPHASH_KEY_LEN + 4 + 1,
    TXN_NOTICE_LEN = 8 + 4 + 8 + 8 + 2,
    TXN_PLACE_LEN = TXN_NOTICE_LEN + 8 + 8 + TAG_WIRE_LEN + 8 + 4 + 1 + 1,
    TXN_STEP_LEN = SIPHASH_KEY_LEN + 8 + 4 + 8 + 8 + 1 + 1,
    TXN_PATIENCE_MS_MIN = 20,
    TXN_PATIENCE_MS_MAX = 1000,
    TXN_PATIENCE_MS_LARGE = 999, /* This one says that the owner sends heartbeats (TXN-22). */
};

/* From OPEN on, the key is that of a record. */
enum txn_kind {
    TXN_PLACE = 1,
    TXN_HOLD,
    TXN_SETTLE,
    TXN_OPEN,
    TXN_DECIDE,
    TXN_ABORT,
    TXN_CLEAR,
    TXN_HEARTBEAT, /* TXN-22 */
};

enum txn_flags {
    TXN_IF_VERSION = 1, /* PLACE, like the next two */
    TXN_DELETES = 2,
    TXN_KEEPS_TTL = 4,
    /* SETTLE without a proof. CLEAR without the secret: `number` is the rmwc of the record. */
    TXN_FORCED = 8,
    /* ABORT: only if the record still has the stamp that stands in `proof`. */
    TXN_IF_IDLE = 16,
    TXN_KIND_SHIFT = 5, /* PLACE: the rest is the kind of the new value. */
    /* PLACE: a full store admits it like one that deletes (OBJ-7). */
    TXN_REMOVES = 16,
};

/* What an intent tells those who meet it. */
struct txn_notice {
    uint64_t record, ticket, birth;
    uint32_t number;
    uint16_t patience_ms;
};

struct txn_step {
    uint8_t kind, flags;
    struct txn_notice notice;
    uint64_t proof, commit_proof; /* In PLACE and HOLD the first is that of an abort. */
    uint8_t secret[SIPHASH_KEY_LEN];
    struct tag version;
    uint64_t ttl_ms;
    struct bytes value;
    struct bytes before; /* After decoding: the old value of an intent. */
};

static inline bool txn_is_record_key(struct bytes key)
{
    return key.n == TXN_RECORD_KEY_LEN && key.p[0] == 0xff &&
           memcmp(key.p, TXN_RECORD_PREFIX, TXN_PREFIX_LEN) == 0;
}

struct bytes txn_record_key(uint64_t record, uint8_t to[static TXN_RECORD_KEY_LEN]);

/* TXN-15. No word is zero. */
enum txn_word { TXN_ABORTED, TXN_COMMITTED, TXN_TICKET };
uint64_t txn_word(const uint8_t secret[static SIPHASH_KEY_LEN], uint32_t number, enum txn_word w);

/* TXN-22: stands for the version of a record. It is never zero, a word or a proof of absence. */
static inline uint64_t txn_stamp(struct tag version)
{
    return ((uint64_t)version.rmwc + 1) << 2;
}

static inline bool txn_is_stamp(uint64_t answer)
{
    return answer != 0 && answer % 4 == 0;
}

/* TXN-29: the word with which a reader passes every intent of a key but the one that it has met.
 * It is even, unlike a ticket or the proof of a commit, and never zero. */
static inline uint64_t txn_pass_word(uint64_t met_ticket)
{
    return (met_ticket | 2) & ~UINT64_C(1);
}

static inline bool txn_word_passes(uint64_t word, uint64_t ticket)
{
    return word % 4 == 2 && word != txn_pass_word(ticket);
}

/* How a scan names that key. */
static inline uint64_t txn_key_digest(struct bytes key)
{
    return siphash((const uint8_t[SIPHASH_KEY_LEN]){0}, key);
}

/* TXN-19: the keys with which nodes prove to each other that a record knows no such attempt. */
enum { TXN_ABSENCE_MARK = 0xfc, TXN_ABSENCE_OWN = CLUSTER_MAX };

struct txn_absence {
    uint64_t known; /* bit = index of `keys`: a member, or TXN_ABSENCE_OWN */
    uint8_t keys[CLUSTER_MAX + 1][SIPHASH_KEY_LEN];
};

/* The proof for this attempt, under our own key. It is even, unlike a word, and never zero. */
uint64_t txn_absence_prove(const struct txn_absence *k, const struct txn_notice *n);
bool txn_absence_is_proven(const struct txn_absence *k, const struct txn_notice *n, uint64_t proof);

/* TXN-20: the other steps only undo or finish what was begun, and may come at any time. */
static inline bool txn_step_has_end(uint8_t kind)
{
    return kind != TXN_SETTLE && kind < TXN_ABORT;
}

static inline void txn_notice_get(struct reader *r, struct txn_notice *ret)
{
    ret->record = get_u64(r);
    ret->number = get_u32(r);
    ret->ticket = get_u64(r);
    ret->birth = get_u64(r);
    ret->patience_ms = get_u16(r);
}

/* `to` has room for m->value and TXN_PLACE_LEN bytes. */
struct bytes txn_step_encode(const struct txn_step *m, uint8_t *to);
/* Whether `from` is the step of a request for this key, or the body of an intent. */
bool txn_request_is_legal(struct bytes key, struct bytes from);
bool txn_intent_is_legal(struct bytes from, size_t old_max, size_t new_max);
/* These take what is legal. */
void txn_step_decode(struct bytes from, struct txn_step *ret);

static inline uint8_t txn_kind_of(struct bytes step)
{
    return step.p[step.n - 1];
}

static inline struct bytes txn_intent_notice(struct bytes intent)
{
    return (struct bytes){intent.p + intent.n - TXN_PLACE_LEN, TXN_NOTICE_LEN};
}

#endif
