// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_COPY_WIRE_H
#define TRUSTED_WIRE_COPY_WIRE_H

/*
 * The pages in which a member copies another one's keys (PEER_COPY): entries in bytewise order of
 * their keys, one after the other.
 *
 *   kind u8 | tag 16 | key_len u16 | value_len u32 | key | value
 *   ACCEPTED, ACCEPTED_TOMBSTONE: kind u8 | base 16 | key_len u16 | value_len u32
 *                                 | ballot u64 | op 13 | key | value
 *
 * With WIRE_NAMED in the kind, the name of a write follows it.
 *
 * PEER_COPY_RANGE asks for the keys after its own key and up to `high`, which is included; an empty
 * one is above all keys. It lists what the asker holds there, in order, each key without the bytes
 * that it shares with the one before. Its page ends with hints for the next questions.
 *
 *   range    held | high | high_len u16 | room u32
 *   held     any number of: tag 16 | shared u8 | rest_len u16 | rest
 *   page     entries | middle | middle_len u16 | need u32
 *
 * PEER_COPY_DIFF is PEER_COPY_RANGE for a member that holds most keys already. Its
 * list has fingerprints instead of keys, and its page may refer to them by position (MEM-34).
 *
 *   held     hash key 16 | any number of: key hash u32 | fingerprint u64
 *   match    kind u8 | [name] | present u8 | a varint for each bit of `present`
 *
 * A match stands among the entries of a page. Its kind is COPY_MATCH, with the flags of an entry.
 * Its numbers are those of struct copy_match, in order, and are left out if they are zero.
 */

#include "common/codec.h"
#include "common/limits.h"
#include "common/result.h"
#include "common/siphash.h"
#include "trusted/wire/rmw_id.h"
#include "trusted/wire/tag.h"
#include "trusted/wire/value_head.h"
#include "trusted/wire/write_name.h"

enum copy_kind {
    COPY_VALUE = 0,
    COPY_TOMBSTONE, /* no value */
    COPY_DAMAGED,   /* the value does not open there: only the tag is known */
    /* The key stands there with the tag `base`, and this was accepted for its successor (RMW-16).
     */
    COPY_ACCEPTED,
    COPY_ACCEPTED_TOMBSTONE,
    COPY_TIMER, /* To PEER_COPY_RANGE: of a value that the asker holds, only the head (EXP-6). */
    COPY_MATCH, /* To PEER_COPY_DIFF. It is no struct copy_entry, and no journal has it. */
    /* With the first three and TIMER: something was accepted there for the successor of this tag.
     * It ends the page and is asked for by key and tag. */
    COPY_FOLLOWS = 8,
    COPY_HEADED = 16, /* With VALUE and ACCEPTED: the value begins with a head (value_head.h). */
};

enum {
    COPY_ENTRY_HEAD_LEN = 1 + TAG_WIRE_LEN + 2 + 4,
    COPY_ACCEPTED_HEAD_LEN = COPY_ENTRY_HEAD_LEN + 8 + RMW_ID_LEN,
    COPY_HELD_HEAD_LEN = TAG_WIRE_LEN + 1 + 2,
    COPY_TRAILER_LEN = 2 + 4, /* and its key */
};

struct copy_entry {
    struct tag tag; /* zero only with `accepted`: the key never existed there */
    bool tombstone, headed, damaged, follows, is_timer;
    bool accepted; /* and what comes with it; tombstone and value are of what was accepted */
    uint64_t ballot;
    struct rmw_id op;
    struct bytes key, value;
    struct write_name name;
};

/* All but the value, e->value.n bytes of which the caller writes next. Sets the writer's failure
 * flag when it does not fit. */
void copy_entry_put_head(struct writer *w, const struct copy_entry *e);
/* False: malformed. Call it while r->rest.n > 0. Views borrow from the reader's bytes. */
bool copy_entry_get(struct reader *r, struct copy_entry *ret);

struct copy_range_ask {
    struct bytes held, high;
    uint32_t room; /* for entries */
};

struct copy_range_page {
    struct bytes entries;
    struct bytes middle; /* divides the rest of the range; may be empty */
    uint32_t need;       /* bytes of the entry that comes next; 0: not known */
};

/* These two write what follows `held` or `entries`. */
void copy_range_ask_put_end(struct writer *w, const struct copy_range_ask *m);
void copy_range_page_put_end(struct writer *w, const struct copy_range_page *m);
/* MALFORMED. Views borrow from `from`. */
enum err copy_range_ask_decode(struct bytes from, struct copy_range_ask *ret);
enum err copy_range_page_decode(struct bytes from, struct copy_range_page *ret);

/* The item of a list of held keys that was written or read last. It begins zeroed. */
struct copy_held {
    struct tag tag;
    size_t key_len;
    uint8_t key[KEY_MAX];
};

void copy_held_put(struct writer *w, struct copy_held *last, struct bytes key, struct tag tag);
/* False: the list has ended, or r->failed says that it is malformed. */
bool copy_held_get(struct reader *r, struct copy_held *last);

enum {
    COPY_MATCH_MAX = 128,
    COPY_FINGERPRINT_LEN = 4 + 8,
    COPY_BY_VALUE = 1, /* In the key hash: the fingerprint is of a value, and not of a tag. */
};

/* For left_ms. That is sent plus 1, so this takes no bytes. */
static const uint64_t COPY_NO_LEASE = UINT64_MAX;

struct copy_match {
    uint32_t skipped;         /* items of the list since the previous match */
    struct tag tag;           /* zero unless the item is by value */
    uint64_t left_ms, age_ms; /* the timers of the head (EXP-6) */
    uint32_t since;           /* as in struct value_head */
    bool headed, follows;
    struct write_name name;
};

/* The hash of a key, on which both kinds of fingerprint depend. */
struct copy_hash {
    const uint8_t *secret;
    uint64_t of_key;
};

struct copy_hash copy_hash_key(const uint8_t secret[static SIPHASH_KEY_LEN], struct bytes key);
/* A fingerprint has its top bit set. That of a value leaves out the replica's own stopwatch. */
uint64_t copy_fingerprint_tag(struct copy_hash h, struct tag tag);
uint64_t copy_fingerprint_value(struct copy_hash h, bool headed, struct bytes value);

static inline uint32_t copy_short_hash(struct copy_hash h)
{
    return (uint32_t)h.of_key & ~(uint32_t)COPY_BY_VALUE;
}

void copy_match_put(struct writer *w, const struct copy_match *m);
bool copy_match_is_next(const struct reader *r);
/* Returns false if it is malformed. */
bool copy_match_get(struct reader *r, struct copy_match *ret);

#endif
