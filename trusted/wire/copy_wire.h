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
 */

#include "common/codec.h"
#include "common/limits.h"
#include "common/result.h"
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
RESULT copy_range_ask_decode(struct bytes from, struct copy_range_ask *ret);
RESULT copy_range_page_decode(struct bytes from, struct copy_range_page *ret);

/* The item of a list of held keys that was written or read last. It begins zeroed. */
struct copy_held {
    struct tag tag;
    size_t key_len;
    uint8_t key[KEY_MAX];
};

void copy_held_put(struct writer *w, struct copy_held *last, struct bytes key, struct tag tag);
/* False: the list has ended, or r->failed says that it is malformed. */
bool copy_held_get(struct reader *r, struct copy_held *last);

#endif
