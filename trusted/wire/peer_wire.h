// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_PEER_WIRE_H
#define TRUSTED_WIRE_PEER_WIRE_H

/*
 * What replicas ask each other, as RPC request and response bodies. docs/internals/protocol/abd.md,
 * ABD-n, and docs/internals/protocol/rmw.md, RMW-n. Behind the kind of every question stands gc
 * u32, the stamp of the operation that asks (COL-2; COLLECT and COPY* have 0); it is left out
 * below. With WIRE_NAMED in the kind, the name of a write (write_name.h) comes before the other
 * fields. A new message is a kind here, a row in a table of peer_wire.c, and its handler.
 *
 *   QUERY    kind 1 | key_len u16 | key                             W1: which tag do you hold?
 *   READ     kind 2 | tag 16 | key_len u16 | key                    R1: I hold this tag; and you?
 *   APPLY    kind 3 | flags u8 | tag 16 | key_len u16 | key | value                  W2 and R2
 *   PREPARE  kind 4 | flags u8 | tag 16 | ballot u64 | op 13 | key_len u16 | key      RMW-4
 *            of a convoy: | notes of its riders (note_wire.h)                       RMW-24
 *   ACCEPT   kind 5 | the same up to the key | value                                  RMW-4
 *   COMMIT   kind 6 | the same | value                                                RMW-6
 *     op     rmw_id.h                                               the operation's id, RMW-12
 *   OFFER    kind 7 | as APPLY                         W1 and W2 in one: take this if it is newer
 *   batch    kind 8 to 11 | body                                    batch_wire.h
 *   COLLECT  kind 12 | body                                         collect_wire.h
 *   LEASE    kind 13 | tag 16 | key_len u16 | key                   EXP-2: what is left of it?
 *   CLAIM    kind 14 | key_len u16 | key, with a name               ONCE-7
 *   VERDICT  kind 15 | key_len u16 | key | note                     note_wire.h
 *   CLOCK    kind 16 | tag 16, whose ts is the agreed time          ONCE-9
 *   DIRECT   kind 17 | as ACCEPT                                    RMW-20
 *   REAP     kind 18 | body                                         reap_wire.h
 *   COPY     kind 20 | tag 16 | key_len u16 | key     the page of entries after this key; none:
 *                                                     from the beginning (MEM-7). A tag that is not
 *                                                     zero: from this key on, which the asker holds
 *                                                     with this tag
 *   COPY_ABSENT kind 21 | the same, zero tag          likewise, what was accepted for keys that do
 *                                                     not exist (RMW-16)
 *   COPY_GC  kind 22 | the same, zero tag, no key     what must be known before all else (COL-9)
 *   COPY_NOTES kind 23 | the same, no key, tag.ts is the cursor     ONCE-12
 *   COPY_RANGE kind 24 | as COPY | range (copy_wire.h)    COPY up to a bound, without what the
 *                                                         asker holds (MEM-31)
 *   DIRECT_PATCH kind 25 | as DIRECT, with a patch for the value    PCH-2
 *   APPLY_PATCH kind 26 | the same: an APPLY of the operation's result
 *   STAGE    kind 27 | tag 16 | body (commit_wire.h)    STG-2; the commit's tag must be above this
 *   SPREAD   kind 28 | flags u8 | tag 16 | body         STG-8; DECIDES: the asker has applied it;
 *                                                       SPREAD: a majority has (STG-54)
 *   FETCH    kind 29 | the same as READ
 *   COPY_DIFF kind 30 | as COPY_RANGE, with fingerprints for its list (copy_wire.h)
 *   STAGE_SHARDS kind 31 | tag 16 | len u16 | stamps | body    STAGE across shards (STG-40), with a
 *                                                              stamp u32 for each shard of the node
 *   SPREAD_SHARDS kind 32 | flags u8 | tag 16 | len u16 | stamps | body          likewise, SPREAD
 *   STAGE_ON kind 33 | tag 16 | home u8 | path u8 | len u16 | stamps | body
 *            A STAGE from the middle of a path (STG-50). `path` is the set of places that have
 *            checked the commit. There are stamps only if its keys lie in several shards.
 *
 *   answers
 *   TAG      kind 1 | tag 16                                        to QUERY; to OFFER: no, this
 *                                                                   is what I hold; to STAGE: the
 *                                                                   commit's tag
 *   HOLDS    kind 2 | state u8 | flags u8 | tag 16 | value          to READ and FETCH
 *   APPLIED  kind 3                                                 to APPLY (also when it lost),
 *                                                                   COMMIT, and OFFER if taken
 *   REFUSED  kind 4 | err u8                                        to any: not counted as a vote
 *   INSTANCE kind 5 | state u8 | flags u8 | tag 16 | ballot u64 | op 13 | value
 *                                                                   to PREPARE and ACCEPT
 *   LEFT     kind 6 | left_ms u64                                   to LEASE
 *   NOTE     kind 7 | tag 16 | note             to CLAIM; if it is outbid, INSTANCE says so
 *   MARKS    kind 14 | clock | [trips]      to CLOCK. If a majority is more than
 *                                           two: the round trip u16 to each member (abd_path.c)
 *   DECIDED  kind 15                        to DIRECT; to SPREAD: recorded, not applied (STG-55)
 *   REAPED   kind 16 | body                                         reap_wire.h
 *   STAGED   kind 17 | path u8 | tag 16     to a STAGE, from the middle of a path: the set of
 *                                           places that have accepted the commit, and its tag
 *   batch    kind 8 to 12 | body                                    batch_wire.h
 *   COLLECTED kind 13 | body                                        collect_wire.h
 *   PAGE     kind 20 | flags u8 | entries (copy_wire.h)             to COPY, _ABSENT and _RANGE;
 *                                                                   to COPY_GC: collect_wire.h
 */

#include "common/limits.h"
#include "common/result.h"
#include "trusted/wire/rmw_id.h"
#include "trusted/wire/tag.h"
#include "trusted/wire/value_head.h"
#include "trusted/wire/write_name.h"

enum peer_ask_kind {
    PEER_QUERY = 1,
    PEER_READ,
    PEER_APPLY,
    PEER_PREPARE,
    PEER_ACCEPT,
    PEER_COMMIT,
    PEER_OFFER,
    /* Of several keys: no key and no tag; the value is a body of batch_wire.h. */
    PEER_RANGE = 8,
    PEER_TAGS,
    PEER_LOOK,
    PEER_PUSH,
    PEER_COLLECT,
    PEER_LEASE,
    PEER_CLAIM,
    PEER_VERDICT,
    PEER_CLOCK,
    PEER_DIRECT,
    PEER_REAP, /* It is of several keys, too. */
    PEER_COPY = 20,
    PEER_COPY_ABSENT,
    PEER_COPY_GC,
    PEER_COPY_NOTES,
    PEER_COPY_RANGE,
    PEER_DIRECT_PATCH,
    PEER_APPLY_PATCH,
    PEER_STAGE, /* This and the next are of several keys. */
    PEER_SPREAD,
    PEER_FETCH, /* Like READ, but it passes holds and is no vote (STG-8). */
    PEER_COPY_DIFF,
    PEER_STAGE_SHARDS, /* The stamps are the key of this and the next two. */
    PEER_SPREAD_SHARDS,
    PEER_STAGE_ON,
};

enum peer_answer_kind {
    PEER_TAG = 1,
    PEER_HOLDS,
    PEER_APPLIED,
    PEER_REFUSED,
    PEER_INSTANCE,
    PEER_LEFT,
    PEER_NOTE,
    /* To questions of several keys: SAME or LISTED to RANGE, and so on. The value is a body. */
    PEER_SAME = 8,
    PEER_LISTED,
    PEER_TAGGED,
    PEER_LOOKED,
    PEER_PUSHED,
    PEER_COLLECTED,
    PEER_MARKS,
    PEER_DECIDED,
    PEER_REAPED,
    PEER_STAGED,
    PEER_PAGE = 20,
};

static inline bool peer_ask_is_write(enum peer_ask_kind kind)
{
    return kind == PEER_APPLY || kind == PEER_OFFER;
}

static inline bool peer_ask_is_stage(enum peer_ask_kind kind)
{
    return kind == PEER_STAGE || kind == PEER_STAGE_SHARDS || kind == PEER_STAGE_ON;
}

static inline bool peer_ask_is_batch(enum peer_ask_kind kind)
{
    return (kind >= PEER_RANGE && kind <= PEER_COLLECT) || kind == PEER_REAP ||
           kind == PEER_STAGE || kind == PEER_SPREAD || kind >= PEER_STAGE_SHARDS;
}

static inline bool peer_ask_is_copy(enum peer_ask_kind kind)
{
    return (kind >= PEER_COPY && kind <= PEER_COPY_RANGE) || kind == PEER_COPY_DIFF;
}

/* In the kind: what the answer rests on must be on the disk first (DUR-20). */
enum { PEER_NEEDS_FLUSH = 0x40 };

enum {
    PEER_FLAG_TOMBSTONE = 1,
    PEER_FLAG_LAST = 1, /* PAGE: nothing comes after it */
    /* COMMIT, INSTANCE: a value (or tombstone) comes along. */
    PEER_FLAG_VALUE = 2,
    /* INSTANCE: holds the base itself; the asker's operation was accepted from a helper; it was
     * committed (RMW-13). */
    PEER_FLAG_HOLDS_BASE = 4,
    PEER_FLAG_HELPED = 8,
    PEER_FLAG_COMMITTED = 16,
    /* SPREAD: a majority has applied the commit. */
    PEER_FLAG_SPREAD = 16,
    /* ACCEPT: the asker has accepted it, and one more voice decides (RMW-18). */
    PEER_FLAG_DECIDES = 32,
    /* The value begins with a head (value_head.h). */
    PEER_FLAG_HEADED = 64,
    /* HOLDS, INSTANCE: the stopwatch of what stands there has run out (EXP-4). */
    PEER_FLAG_DUE = 128,
};

/* READ's answer, relative to the asker's tag. */
enum peer_holds {
    PEER_HOLDS_SAME = 1, /* exactly the asker's tag */
    PEER_HOLDS_OLDER,    /* an older tag, given; no value */
    PEER_HOLDS_NEWER,    /* a newer tag, given, with the value (or a tombstone) */
    PEER_HOLDS_DAMAGED,  /* the same or a newer tag, given, whose value no longer opens here */
};

/* INSTANCE: what became of the question. */
enum peer_instance {
    PEER_PROMISED = 1, /* with what was accepted, if `value_given`: ballot, op, value */
    PEER_ACCEPTED,     /* `committed`: and applied (RMW-18) */
    PEER_OUTBID,       /* `ballot` was promised */
    PEER_CLOSED,       /* `tag` is above the base; with its value if `value_given` */
};

/* LEFT: the key has no such lease there, or none that opens; or a later write has replaced it. */
static const uint64_t PEER_LEFT_UNKNOWN = UINT64_MAX, PEER_LEFT_REPLACED = UINT64_MAX - 1;

struct peer_ask {
    enum peer_ask_kind kind;
    uint32_t gc;        /* stamp of the operation (COL-2) */
    bool tombstone;     /* APPLY, OFFER, ACCEPT, COMMIT */
    bool headed;        /* likewise */
    bool value_given;   /* COMMIT: else the peer has it */
    bool decides;       /* ACCEPT */
    bool needs_flush;   /* PEER_NEEDS_FLUSH */
    bool is_spread;     /* SPREAD */
    uint8_t home, path; /* STAGE_ON */
    struct tag tag;     /* READ, APPLY, OFFER, COPY; PREPARE, ACCEPT, COMMIT: the base */
    struct bytes key;   /* 1..KEY_MAX bytes, any values; a batch has none; COPY*: may be empty */
    struct bytes value; /* APPLY, OFFER, ACCEPT, COMMIT; empty for a tombstone. Batch: its body */
    uint64_t ballot;    /* PREPARE, ACCEPT, COMMIT */
    struct rmw_id op;   /* PREPARE: the asker's own; ACCEPT, COMMIT: whose proposal it is */
    struct write_name name;
};

struct peer_answer {
    enum peer_answer_kind kind;
    enum peer_holds holds;       /* HOLDS */
    bool tombstone;              /* HOLDS NEWER; INSTANCE with a value */
    bool headed;                 /* likewise */
    bool due;                    /* HOLDS, INSTANCE */
    struct tag tag;              /* TAG, HOLDS; CLOSED: what is above the base, else zero */
    struct bytes value;          /* HOLDS NEWER; INSTANCE; batch: its body; PAGE: the entries */
    bool last;                   /* PAGE */
    uint8_t path;                /* STAGED */
    enum err err;                /* REFUSED */
    enum peer_instance instance; /* INSTANCE, and what follows */
    bool value_given, holds_base, helped, committed;
    union {
        uint64_t ballot;
        uint64_t left_ms; /* LEFT, or one of PEER_LEFT_* */
    };
    struct rmw_id op;
    struct write_name name; /* HOLDS, INSTANCE: of the value */
};

enum {
    /* bytes before the key */
    PEER_ASK_HEAD_MAX =
        1 + 4 + WRITE_NAME_LEN + 1 + TAG_WIRE_LEN + 8 + RMW_SKIPS_LEN + RMW_ID_LEN + 2,
    PEER_APPLY_HEAD_LEN = 1 + 4 + 1 + TAG_WIRE_LEN + 2, /* without a name */
    PEER_HOLDS_HEAD_LEN = 1 + 1 + 1 + TAG_WIRE_LEN,
    PEER_INSTANCE_HEAD_LEN = 1 + 1 + 1 + TAG_WIRE_LEN + 8 + RMW_ID_LEN,
};

/* The bytes before the key; the whole body is head ‖ key ‖ value. At most PEER_ASK_HEAD_MAX. */
size_t peer_ask_encode_head(const struct peer_ask *m, uint8_t to[static PEER_ASK_HEAD_MAX]);
/* The same for an APPLY without a name, which every write sends, straight from its parts. */
static inline void peer_apply_encode_head(uint32_t gc, enum value_form form, struct tag tag,
                                          size_t key_len, uint8_t to[static PEER_APPLY_HEAD_LEN])
{
    struct writer w = {.to.n = PEER_APPLY_HEAD_LEN};

    w.to.p = to;
    put_u8(&w, PEER_APPLY);
    put_u32(&w, gc);
    put_u8(&w, form == VALUE_HEADED      ? PEER_FLAG_HEADED
               : form == VALUE_TOMBSTONE ? PEER_FLAG_TOMBSTONE
                                         : 0);
    put_tag(&w, tag);
    put_u16(&w, (uint16_t)key_len);
}

/* MALFORMED unless `from` is exactly one well-formed question. Views borrow from `from`. */
enum err peer_ask_decode(struct bytes from, struct peer_ask *ret);

size_t peer_answer_len(const struct peer_answer *m);
/* TOO_BIG when `to` is smaller than peer_answer_len(). */
enum err peer_answer_encode(const struct peer_answer *m, struct mbytes to, size_t *ret_len);
enum err peer_answer_decode(struct bytes from, struct peer_answer *ret);

#endif
