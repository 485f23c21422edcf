// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_PREFIX_WIRE_H
#define TRUSTED_WIRE_PREFIX_WIRE_H

/*
 * From LEVEL_0_9 on, two bodies of CLIENT_VIEW check prefixes in place of keys:
 * docs/internals/protocol/checks.md, CHK-12. `short` is a u16 length and that many bytes.
 *
 *   request  step u8 | since u64 | until u64 | skipped u32 | short after | 1 or more: short prefix
 *   answer   outcome u8 (enum err), and behind OK:
 *            witness (look_wire.h) | since u64 | until u64 | has_more u8 | items
 *   item     short key | state u8 | tag 16, as in a look
 *
 * CHANGES shows the keys that have changed between two cursors, the latest first and some of them
 * repeatedly, without the first `skipped`. The replica chooses a cursor that is 0, and the answer
 * names both. The outcome NOT_FOUND says that it has forgotten some of these changes.
 * LIST shows all keys above `after` in their order, with the tombstones.
 */

#include "trusted/wire/key_space.h"
#include "trusted/wire/look_wire.h"
#include "trusted/wire/txn_wire.h"

enum prefix_step : uint8_t { PREFIX_CHANGES = 66, PREFIX_LIST };

enum {
    CHECKED_PREFIXES_MAX = 64,
    CHECKED_PREFIX_MAX = KEY_SPACE_HEAD_LEN + 255,
    PREFIX_REQUEST_MAX =
        1 + 8 + 8 + 4 + 2 + KEY_MAX + CHECKED_PREFIXES_MAX * (2 + CHECKED_PREFIX_MAX),
    PREFIX_PAGE_HEAD_LEN = 8 + 8 + 1,
};

struct prefix_request {
    enum prefix_step step;
    uint64_t since, until;
    uint32_t skipped;
    struct bytes after;
    struct bytes prefixes; /* for look_prefix_next; ascending, and none begins another */
};

struct prefix_page {
    uint64_t since, until;
    bool has_more;
    struct bytes items;
};

static inline bool prefix_is_request(struct bytes body)
{
    return body.n > 0 && (body.p[0] == PREFIX_CHANGES || body.p[0] == PREFIX_LIST);
}

static inline bool prefix_begins(struct bytes prefix, struct bytes key)
{
    return key.n >= prefix.n && bytes_equal((struct bytes){key.p, prefix.n}, prefix);
}

/* A prefix of database 0 covers neither the other spaces nor the records of transactions. */
static inline bool prefix_covers(struct bytes prefix, struct bytes key)
{
    return prefix_begins(prefix, key) && key_space_of(key) == key_space_of(prefix) &&
           !txn_is_record_key(key);
}

/* MALFORMED. */
static inline enum err prefix_request_decode(struct bytes from, struct prefix_request *ret)
{
    struct reader r = {.rest = from};
    struct bytes rest, prefix, last = {};
    size_t n = 0;

    ret->step = (enum prefix_step)get_u8(&r);
    ret->since = get_u64(&r);
    ret->until = get_u64(&r);
    ret->skipped = get_u32(&r);
    ret->after = get_bytes(&r, get_u16(&r));
    ret->prefixes = rest = get_rest(&r);
    for (; look_prefix_next(&rest, &prefix); last = prefix, n++) {
        r.failed |= prefix.n > CHECKED_PREFIX_MAX ||
                    (key_space_of(prefix) != 0 && key_space_of(prefix) != KEY_SPACE_INDEXES) ||
                    (n > 0 && (bytes_compare(last, prefix) >= 0 || prefix_begins(last, prefix)));
    }
    return !r.failed && prefix_is_request(from) && rest.n == 0 && n >= 1 &&
                   n <= CHECKED_PREFIXES_MAX && ret->after.n <= KEY_MAX
               ? OK
               : ERR_MALFORMED;
}

/* ---- client/prefix_wire_client.c ---- */

size_t prefix_request_encode(const struct prefix_request *m, uint8_t to[static PREFIX_REQUEST_MAX]);
/* `from` begins behind the outcome OK. This checks all items. MALFORMED. */
enum err prefix_page_decode(struct bytes from, struct look_witness *ret_witness,
                            struct prefix_page *ret);
/* Takes the next item. False: there is none, or it is malformed. */
bool prefix_item_next(struct bytes *items, struct bytes *ret_key, struct look_item *ret);

#endif
