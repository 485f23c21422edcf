// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_WRITE_NAME_H
#define TRUSTED_WIRE_WRITE_NAME_H

/*
 * The name under which a write can be asked for again (ONCE-1, docs/internals/protocol/once.md).
 *
 *   lane u64 | end_ms u64 | number u16 | claim u32 | use u8
 */

#include "common/codec.h"

/* What the receiver of a named value is to do. */
enum name_use {
    NAME_ORIGIN = 0, /* Keep the value; a majority has its plan. ACCEPT: note no answer. */
    NAME_PLAN,       /* Accept the plan, and leave the store alone. */
    NAME_TAKE,       /* Accept the plan and keep the value: this vote makes the majority. */
    NAME_NOTE_NEW,   /* ACCEPT: the write answers with the new value. */
    NAME_NOTE_OLD,   /* ACCEPT: the write answers with the value that it replaces. */
};

struct write_name {
    uint64_t lane;   /* Drawn by the client. 0: the write has no name. */
    uint64_t end_ms; /* On the clock of the key's group. */
    uint32_t claim;  /* 0: the first attempt. A client says 1 for any repetition. */
    uint16_t number; /* Rises within a lane. */
    uint8_t use;     /* enum name_use */
};

enum {
    WRITE_NAME_LEN = 8 + 8 + 2 + 4 + 1,
    WIRE_NAMED = 0x80, /* In the first byte of a message or item: a name follows. */

    WRITE_GRACE_MS = 1000,      /* A write ends so long after its client's deadline. */
    WRITE_LIFE_MS_MAX = 600000, /* of a name that an application keeps */
};

static inline bool is_named(const struct write_name *n)
{
    return n->lane != 0;
}

/* RMW-24: the lanes of clients are odd, and those of coordinators even. */
static inline bool is_convoy(const struct write_name *n)
{
    return is_named(n) && n->lane % 2 == 0;
}

/* A write id, which an application keeps. The numbers of a lane begin at 1. */
static inline bool is_write_id(const struct write_name *n)
{
    return n->number == 0;
}

static inline size_t name_len(const struct write_name *n)
{
    return is_named(n) ? WRITE_NAME_LEN : 0;
}

static inline bool is_same_write(const struct write_name *a, const struct write_name *b)
{
    return a->lane == b->lane && a->number == b->number && a->end_ms == b->end_ms;
}

/* ONCE-14: each key of a multi-put has a lane of its own. Lanes that are drawn are odd. */
static inline struct write_name name_of_item(struct write_name batch, uint32_t item)
{
    batch.lane += 2 * (uint64_t)item;
    return batch;
}

static inline void put_write_name(struct writer *w, const struct write_name *n)
{
    put_u64(w, n->lane);
    put_u64(w, n->end_ms);
    put_u16(w, n->number);
    put_u32(w, n->claim);
    put_u8(w, n->use);
}

static inline void get_write_name(struct reader *r, struct write_name *ret)
{
    if (!reader_has(r, WRITE_NAME_LEN)) {
        *ret = (struct write_name){0};
        return;
    }
    ret->lane = get_u64(r);
    ret->end_ms = get_u64(r);
    ret->number = get_u16(r);
    ret->claim = get_u32(r);
    ret->use = get_u8(r);
    if (ret->lane == 0 || ret->use > NAME_NOTE_OLD) {
        r->failed = true;
    }
}

#endif
