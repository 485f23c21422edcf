// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_VIEW_WIRE_H
#define TRUSTED_WIRE_VIEW_WIRE_H

/*
 * The bodies of CLIENT_VIEW, with which a client reads what one replica held of one group at one
 * instant: docs/internals/protocol/snapshot.md. `short` is a u16 length and that many bytes.
 *
 *   request  step u8 | flags u8 | id u64 | taken u64 | page_bytes u32 | stage u8 |
 *            short after | short low | short high
 *   answer   outcome u8 (enum err), and behind OK
 *            to OPEN and CONFIRM: a witness (look_wire.h)
 *            to READ: page u8 | has_more u8 | logged u32 | items: `logged` of the undo log,
 *                     then those of the page
 *   item     form u8 | key_len u16 | tag 16 | value_len u32 |
 *            if extended: life_ms u64 | ticket u64 | new_life_ms u64 | new_len u32 |
 *            key | value | new value
 *            Bits 2 to 4 of `form` are the kind of the value, bits 5 to 7 that of the new one.
 */

#include "common/limits.h"
#include "common/result.h"
#include "trusted/wire/tag.h"

enum {
    VIEW_REQUEST_MAX = 1 + 1 + 8 + 8 + 4 + 1 + 3 * (2 + KEY_MAX),
    VIEW_BATCH_HEAD_LEN = 1 + 1 + 1 + 4,
    VIEW_ITEM_LEN = 1 + 2 + TAG_WIRE_LEN + 4,
    VIEW_EXTENDED_ITEM_LEN = VIEW_ITEM_LEN + 8 + 8 + 8 + 4,
};

static const uint64_t VIEW_FOREVER = UINT64_MAX;

/* FLUSH names no view, and makes the shard flush (DUR-22).
 * COUNT names no view either, but a prefix (count_wire.h).
 * BAR exists from LEVEL_0_9 on. It raises or renews the barrier `id` at the prefix `low`, in the
 * databases that have a bit in `taken`. Without any, it lifts the barrier (TXN-34). */
enum view_step {
    VIEW_OPEN = 1,
    VIEW_CONFIRM,
    VIEW_READ,
    VIEW_CLOSE,
    VIEW_FLUSH,
    VIEW_COUNT,
    VIEW_BAR
};
/* A replica keeps a barrier for so long after a BAR. A connection may have so many prefixes. */
enum { BARRIER_LEASE_MS = 10000, BARRIER_PREFIXES_MAX = 16 };
enum view_flags {
    VIEW_VALUES = 1,
    VIEW_DOWN = 2,
    VIEW_SPACES = 4, /* as SCAN_SPACES */
    VIEW_PREFIX =
        8, /* With VALUES at most: `low` is a prefix of users' keys in all spaces (KND-8). */
};
/* A view shows the records of transactions first, and then the keys of its range (SNAP-6). */
enum view_stage { VIEW_RECORDS, VIEW_KEYS, VIEW_END };
enum view_page { VIEW_NO_PAGE, VIEW_PAGE, VIEW_LAST_PAGE /* of its stage */ };

/* A key of a stage. An empty key is before all others of the stage, in both directions. */
struct view_position {
    uint8_t stage;
    struct bytes key;
};

struct view_request {
    uint8_t step, flags;
    uint64_t id;
    struct bytes low, high; /* As in a scan. Rights are judged by them; only OPEN keeps them. */
    /* READ: */
    uint64_t taken;             /* entries of the undo log that the reader has */
    uint32_t page_bytes;        /* at most BATCH_BYTES; 0: the undo log alone */
    struct view_position after; /* The reader needs nothing up to here. */
};

struct view_version {
    uint64_t life_ms; /* from when the view was opened; 0: there is no value; or VIEW_FOREVER */
    struct bytes value;
    uint8_t kind;
};

struct view_item {
    struct bytes key;
    struct tag tag;
    struct view_version held;
    /* Of an intent: `committed` counts instead of `held` if a record names the same ticket. Of a
     * record: its last attempt, if that has committed. Otherwise 0. */
    uint64_t ticket;
    struct view_version committed;
};

struct view_batch {
    uint8_t page;  /* enum view_page */
    bool has_more; /* entries of the undo log */
    uint32_t logged_n;
    struct bytes items;
};

int view_position_compare(struct view_position a, struct view_position b, bool is_down);

size_t view_request_encode(const struct view_request *m, uint8_t to[static VIEW_REQUEST_MAX]);
enum err view_request_decode(struct bytes from, struct view_request *ret);

/* Returns the length. The values may lie in `to`, not before their places. */
size_t view_item_encode(const struct view_item *m, uint8_t *to);
/* Takes it from the front of *from. */
enum err view_item_decode(struct bytes *from, struct view_item *ret);

/* With the outcome OK; the items follow. */
void view_batch_encode_head(const struct view_batch *m, uint8_t to[static VIEW_BATCH_HEAD_LEN]);
/* `from` begins behind the outcome. The items are not looked at. */
enum err view_batch_decode(struct bytes from, struct view_batch *ret);

/* Where an item's flags hold the kinds of its values. */
enum { VIEW_HELD_KIND_SHIFT = 2, VIEW_NEW_KIND_SHIFT = 5, VIEW_KIND_MASK = 7 };

#endif
