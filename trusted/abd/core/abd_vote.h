// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_CORE_ABD_VOTE_H
#define TRUSTED_ABD_CORE_ABD_VOTE_H

/*
 * What the members have said about one key: the greatest tag, who holds it, whether its value
 * opens, and whether that is enough to answer (ABD-6, 9, 11, 12, 17, 30). An operation on one key
 * has one vote, a batch has one for each key. The bytes of key and value stay with the owner.
 *
 * Sets of members are bytes; bit i is the member at place i.
 */

#include "trusted/abd/abd.h"

/* Whose votes count, and how many of them decide. */
struct abd_quorum {
    uint8_t voters, need;
};

struct abd_vote {
    struct tag tag;           /* The greatest intact one so far, or the one being written. */
    struct tag damaged_tag;   /* The greatest of `damaged_at`. */
    struct tag own;           /* What this replica held when the read began. */
    struct write_name origin; /* The value of `tag` goes nowhere without it (ONCE-5). */
    uint32_t value_len;
    uint8_t voted;      /* These have said what they hold, this replica included. */
    uint8_t holders;    /* These hold `tag` or something newer, and can open it. */
    uint8_t damaged_at; /* These have voted with a value that does not open. */
    uint8_t refused;    /* These were asked to hold `tag` and said no. */
    bool readable;      /* The value of `tag` is here, or it has none. */
    bool tombstone;     /* `tag` is a delete. */
    bool headed;        /* The value of `tag` begins with a head. */
    bool due;           /* The stopwatch of one who voted has run out (EXP-4). */
    bool damaged;       /* This replica's value of `own` does not open. */
};

/* A peer's answer to a read of one key. */
struct abd_held {
    enum peer_holds holds;
    bool tombstone, headed, due;
    struct tag tag;
    struct bytes value;
    struct write_name origin;
};

enum abd_read_state {
    ABD_READ_OPEN,       /* No quorum has voted yet. */
    ABD_READ_UNREADABLE, /* The greatest tag opens nowhere so far; others may still have it. */
    ABD_READ_DESTROYED,  /* All have voted, and it opens nowhere. */
    ABD_READ_KNOWN,      /* The greatest tag of a quorum is here with its value. */
};

static inline uint8_t abd_bit(uint8_t peer)
{
    return (uint8_t)(1U << peer);
}

extern const uint8_t abd_set_sizes[256];

static inline uint8_t abd_set_n(uint8_t set)
{
    return abd_set_sizes[set];
}

static inline bool abd_is_quorum(struct abd_quorum q, uint8_t set)
{
    return abd_set_n(set & q.voters) >= q.need;
}

/* ABD-5, ABD-6: a quorum holds the tag, so the client may be answered. */
static inline bool abd_vote_is_held(const struct abd_vote *v, struct abd_quorum q)
{
    return abd_is_quorum(q, v->holders);
}

/* ABD-9: so many have refused the tag that no quorum can come to hold it. */
static inline bool abd_vote_is_hopeless(const struct abd_vote *v, struct abd_quorum q)
{
    return !abd_is_quorum(q, (uint8_t)~v->refused);
}

/* ABD-18: what a read answers. */
static inline enum err abd_vote_status(const struct abd_vote *v)
{
    return v->tombstone || tag_is_zero(v->tag) ? ERR_NOT_FOUND : OK;
}

/* ABD-30: a voter has a damaged value under a tag above all intact ones. */
static inline bool abd_vote_has_newer_damage(const struct abd_vote *v)
{
    return v->damaged_at != 0 && tag_compare(v->damaged_tag, v->tag) > 0;
}

/* ABD-11: a replica that cannot open its own value asks as if it held nothing. */
static inline struct tag abd_vote_asks_with(const struct abd_vote *v)
{
    return v->damaged ? (struct tag){0} : v->own;
}

#endif
