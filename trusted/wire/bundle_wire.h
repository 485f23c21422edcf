// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_BUNDLE_WIRE_H
#define TRUSTED_WIRE_BUNDLE_WIRE_H

/*
 * Questions of one moment from one member to another, as one RPC (ABD-23). They have nothing to do
 * with each other, except that each is answered at once, so that none waits for another.
 *
 *   question  0xff | items: len u16 | group u8 | a question of peer_wire.h (bundle_takes)
 *   answer    items, one for each: len u8 | an answer of peer_wire.h
 *
 * 0xff stands where a question alone has its group.
 */

#include "common/bytes.h"
#include "common/check.h"
#include "common/codec.h"
#include "common/limits.h"
#include "common/result.h"
#include "trusted/wire/peer_wire.h"

enum {
    BUNDLE_MARK = 0xff,
    PEER_DISK_FULL_MARK = 0xfd, /* This byte alone is a message (SPC-4). */
    BUNDLE_MAX = 64,            /* questions */
    BUNDLE_ITEM_HEAD = 2 + 1,
    BUNDLE_ANSWER_MAX = 1 + 1 + TAG_WIRE_LEN, /* the longest item of an answer */
    BUNDLE_ANSWERS_MAX = BUNDLE_MAX * BUNDLE_ANSWER_MAX,
};

_Static_assert((int)GROUPS_MAX <= (int)BUNDLE_MARK, "no group has the mark");

/* Whether its answer is short, and so may share a bundle. */
static inline bool bundle_takes(enum peer_ask_kind kind)
{
    return kind == PEER_QUERY || kind == PEER_DIRECT || peer_ask_is_write(kind) ||
           kind == PEER_DIRECT_PATCH || kind == PEER_APPLY_PATCH;
}

static inline bool bundle_is(struct bytes body)
{
    return body.n > 0 && body.p[0] == BUNDLE_MARK;
}

/* The next item; false: there is no more, or r->failed. */
static inline bool bundle_next(struct reader *r, uint8_t *ret_group, struct bytes *ret_ask)
{
    struct bytes item;

    if (r->failed || r->rest.n == 0) {
        return false;
    }
    item = get_bytes(r, get_u16(r));
    if (item.n < 1) {
        r->failed = true;
        return false;
    }
    *ret_group = item.p[0];
    *ret_ask = (struct bytes){.p = item.p + 1, .n = item.n - 1};
    return true;
}

/* Writes the head of an item. Returns where its question of `n` bytes belongs. */
static inline uint8_t *bundle_begin_item(uint8_t *to, uint8_t group, size_t n)
{
    uint16_t len = (uint16_t)(1 + n);

    memcpy(to, &len, sizeof(len));
    to[sizeof(len)] = group;
    return to + BUNDLE_ITEM_HEAD;
}

static NOINLINE __attribute__((unused)) void bundle_put_any_answer(struct writer *w,
                                                                   const struct peer_answer *a)
{
    uint8_t bytes[BUNDLE_ANSWER_MAX];
    static const struct peer_answer odd = {.kind = PEER_REFUSED, .err = ERR_MALFORMED};
    size_t n;

    if (peer_answer_encode(a, (struct mbytes){bytes, sizeof(bytes)}, &n) != OK) {
        (void)peer_answer_encode(&odd, (struct mbytes){bytes, sizeof(bytes)}, &n);
    }
    put_u8(w, (uint8_t)n);
    put_bytes(w, (struct bytes){bytes, n});
}

static inline void bundle_put_answer(struct writer *w, const struct peer_answer *a)
{
    if (a->kind == PEER_APPLIED || a->kind == PEER_DECIDED) { /* Nearly all, and without fields. */
        put_u16(w, (uint16_t)(1U | (unsigned)a->kind << 8));
    } else {
        bundle_put_any_answer(w, a);
    }
}

/* MALFORMED: it is none; then all that follows fails, too. */
static inline enum err bundle_get_answer(struct reader *r, struct peer_answer *ret)
{
    struct bytes item = get_bytes(r, get_u8(r));

    if (item.n == 1 && (item.p[0] == PEER_APPLIED || item.p[0] == PEER_DECIDED)) {
        *ret = (struct peer_answer){.kind = (enum peer_answer_kind)item.p[0]};
        return OK;
    }
    return r->failed ? ERR_MALFORMED : peer_answer_decode(item, ret);
}

#endif
