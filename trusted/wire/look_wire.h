// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_LOOK_WIRE_H
#define TRUSTED_WIRE_LOOK_WIRE_H

/*
 * A look: a client asks a majority of the replicas what each of them holds, and judges itself
 * whether that is an answer. docs/internals/protocol/client.md, CLI-19; ABD-22.
 *
 *   LOOK    flags u8 | n u16 | n times: key_len u16 | key
 *           flags: 1 with values;
 *           4 the value of the one key may have any length (ABD-27);
 *           8 alone: fence these keys for timeout_ms, and answer one zero byte (TXN-23)
 *           16 with times to live (EXP-10);
 *           32 the keys are followed by n times u64: a proof (TXN-28), a word of TXN-29, or 0;
 *           64 after that n times tag 16: a version whose value is to be left out (PCH-4);
 *           128 the keys may be of any groups that have the voters of the named one (ABD-28)
 *           with 128 they may instead be of any shards of that group (ABD-29)
 *           9 alone: the fence of a holding transaction (TXN-32). n may be 0.
 *           The keys are followed by: id u64 | lifts u8 | any number of times: len u16 | prefix
 *   LOOKED  witness | n times: state u8 | tag 16, and with values: value_len u32 | value
 *           in the order of the keys
 *           The high four bits of the state LIVE are the kind of the value (KND-3).
 *           across groups, behind the witness, n times: gc u32 of the key's group
 *           with times to live, after all that, n times: left_ms u64; 0: the key has none
 *   witness epoch u64 | gc u32 | majority u8 | place u8 | members u8 | members times: bond u64
 *
 * A check (checks.md) is a look with the highest bit of n set, and only the flags 1, 64 and 128.
 * Consecutive keys of one shard are a run.
 *
 *   CHECK   LOOK | n times: copy u32 | for each run: shard u8 | cursor u64
 *           copy: bit 31 leaves the value out. Unless the rest is 0, it is 1 plus the distance from
 *           the run's cursor back to the one at which this replica has shown the client's copy.
 *   CHECKED as LOOKED, but each run begins with cursor u64, whose highest bit says that it has
 *           waited for a commit. An item with the state SAME is only that byte. Bit 3 of any other
 *           state says that the key has changed since the run's cursor. The state EXPIRING stands
 *           for LIVE, and its value is followed by ends_ms u64, on the clock of the cursors.
 *           The byte SHARED may stand before an item that is not SAME (CHK-11).
 */

#include "common/bytes.h"
#include "common/codec.h"
#include "common/limits.h"
#include "common/result.h"
#include "trusted/wire/tag.h"

enum {
    LOOK_KEYS_MAX = 64,
    LOOK_BODY_MAX = 32 << 10, /* of an answer; what does not fit is ASK */
    LOOK_ASK_HEAD_LEN = 1 + 2,
    LOOK_ITEM_LEN = 1 + TAG_WIRE_LEN,
    LOOK_VALUE_ITEM_LEN = LOOK_ITEM_LEN + 4, /* and the value */
    LOOK_TIME_LEN = 8,
    LOOK_PROOF_LEN = 8,
    LOOK_GC_LEN = 4,

    LOOK_IS_CHECK = 1 << 15,    /* in n */
    CHECK_BODY_MAX = 512 << 10, /* of an answer for several keys */
    CHECK_COPY_LEN = 4,
    CHECK_CURSOR_LEN = 8,
    CHECK_RUN_LEN = 1 + CHECK_CURSOR_LEN,
    CHECK_ITEM_MAX = 1 + LOOK_VALUE_ITEM_LEN + LOOK_TIME_LEN, /* and the value */
    CHECK_IS_RECENT = 8,                                      /* in a state */
    CHECK_AGE_MAX = INT32_MAX,
    CURSORS_PER_MS = 1000,
};

static const uint64_t LOOK_TIME_UNKNOWN = UINT64_MAX;
static const uint32_t CHECK_OMITS_VALUE = UINT32_C(1) << 31;
static const uint64_t CHECK_HAS_WAITED = UINT64_C(1) << 63;

_Static_assert((LOOK_VALUE_ITEM_LEN + LOOK_TIME_LEN + LOOK_GC_LEN) * LOOK_KEYS_MAX + 128 <=
                   LOOK_BODY_MAX,
               "all may be without a value");

enum look_flag {
    LOOK_FLAG_VALUES = 1,
    LOOK_FLAG_LONG = 4,
    LOOK_FLAG_FENCE = 8,
    LOOK_FLAGS_OWN_FENCE = LOOK_FLAG_FENCE | LOOK_FLAG_VALUES,
    LOOK_FLAG_TIMES = 16,
    LOOK_FLAG_PROOFS = 32,
    LOOK_FLAG_KNOWN = 64,
    LOOK_FLAG_GROUPS = 128,
};

enum look_state {
    LOOK_ABSENT = 0, /* zero tag */
    LOOK_LIVE,
    LOOK_TOMBSTONE,
    LOOK_ASK,    /* zero tag; this replica cannot or may not say: a coordinator will tell why */
    LOOK_INTENT, /* TXN-16; tag.ts is its ticket */
    LOOK_STATES_N,
};

/* The further states of a check. */
enum { CHECK_SAME = LOOK_STATES_N, CHECK_EXPIRING, CHECK_SHARED };

/*
 * Who speaks. A bond belongs to the session between two members, both of which know it: whoever
 * names the same one has got through to the other under this epoch, as the process that each holds
 * the other to be (CTL-4). A copy of a member has none with those who know the original.
 */
struct look_witness {
    uint64_t epoch;
    uint32_t gc;               /* COL-2: keys may have begun a new life since another one */
    uint8_t majority;          /* so many voters are one */
    uint8_t place, members_n;  /* of the group, at most NODES_MAX */
    uint64_t bonds[NODES_MAX]; /* by place; 0: none */
};

enum { LOOK_WITNESS_MAX = 8 + 4 + 1 + 1 + 1 + 8 * NODES_MAX };

struct look_ask {
    bool values, may_be_long, is_fence, times, spans_groups;
    uint32_t n;
    struct bytes keys[LOOK_KEYS_MAX]; /* borrowed */
    struct bytes proofs;              /* borrowed; empty, or LOOK_PROOF_LEN for each key */
    struct bytes known;               /* likewise, TAG_WIRE_LEN */
    struct bytes copies;              /* likewise, CHECK_COPY_LEN; empty unless it is a check */
    struct bytes runs;                /* of a check, CHECK_RUN_LEN for each */
    uint64_t fence_id;                /* of a transaction's own fence, or 0 */
    bool lifts_fence;
    struct bytes prefixes; /* borrowed; valid for look_prefix_next */
};

struct look_item {
    enum look_state state;
    uint8_t kind;
    struct tag tag;
    struct bytes value; /* borrowed; of LIVE, if values were asked for */
    uint64_t left_ms;   /* on the replica's timer, which only a check tells; 0: there is none */
};

/* What one replica says of one key in a check. */
struct check_item {
    struct look_item look; /* It is not set if `is_same`, and its left_ms never is. */
    uint64_t ends_ms;      /* 0: the key has no time to live */
    bool is_same, is_recent, is_shared;
};

/* The bytes before the keys. For a check, `n` includes LOOK_IS_CHECK. */
void look_ask_encode_head(unsigned flags, uint32_t n, uint8_t to[static LOOK_ASK_HEAD_LEN]);
/* MALFORMED. */
enum err look_ask_decode(struct bytes from, struct look_ask *ret);

/* Takes the first prefix off a list. False: there is none, or it is malformed. */
bool look_prefix_next(struct bytes *list, struct bytes *ret);

/* Returns the length. */
size_t look_witness_encode(const struct look_witness *m, uint8_t to[static LOOK_WITNESS_MAX]);
/* Takes it from the front of *from. MALFORMED. */
enum err look_witness_decode(struct bytes *from, struct look_witness *ret);
/* Whether two members speak for one configuration and one life of keys, and know each other. */
bool look_witnesses_agree(const struct look_witness *a, const struct look_witness *b);

/* Writes the item's head; with values the value_len bytes that belong behind it are the caller's
 * business. Returns the length of the head. */
size_t look_item_encode_head(const struct look_item *m, bool values, uint32_t value_len,
                             uint8_t to[static LOOK_VALUE_ITEM_LEN]);
/* An answer to n keys. MALFORMED. */
enum err look_items_decode(struct bytes from, bool values, uint32_t n,
                           struct look_item ret[static LOOK_KEYS_MAX]);
/* Takes the next item of a check's answer. Returns false if it is malformed. */
bool check_item_next(struct reader *from, bool values, struct check_item *ret);

#endif
