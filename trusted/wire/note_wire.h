// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_NOTE_WIRE_H
#define TRUSTED_WIRE_NOTE_WIRE_H

/*
 * What replicas tell each other about named writes and about time. docs/internals/protocol/once.md
 *
 *   note   name (claim: what was promised) | kind u8 | form u8 | status u8 | flags u8 | claim u32
 *          | tag 16 | length u32 | ttl_ms u64 | passed 16 | key_len u16 | key | data_len u32 | data
 *   clock  own, agreed, ready, barred, ended, ts, leftovers: u64 each
 *
 * A note is the body of VERDICT and of NOTE. A page of COPY_NOTES is a clock, a cursor u64 and
 * notes.
 */

#include "common/result.h"
#include "trusted/wire/tag.h"
#include "trusted/wire/write_name.h"

/* In the order in which plans of one claim replace each other. The last three are verdicts. */
enum plan_kind {
    PLAN_NONE = 0,
    PLAN_PUT,     /* To be stored under `tag`. The data is its value. */
    PLAN_RMW,     /* Accepted as the successor of `tag`. The data is what it answers. */
    PLAN_RIDE,    /* Done under `tag` if its convoy is. The data: see ride_convoy. */
    PLAN_NOTHING, /* No attempt so far has had an effect, or will. */
    PLAN_REFUSED, /* For good, with `status`. */
    PLAN_DONE,    /* Under `tag`. */
};

struct write_plan {
    struct tag tag;
    uint64_t ttl_ms; /* of the answer */
    uint32_t claim;
    uint32_t length;    /* of the value that a read-modify-write leaves */
    uint8_t kind;       /* enum plan_kind */
    uint8_t form;       /* PUT: enum value_form; RMW: tags skipped; RIDE: counts the rides */
    uint8_t status;     /* REFUSED: enum err */
    uint8_t value_kind; /* of the value that the answer shows; the high four bits of `flags` */
    bool was_absent;    /* There was no value to replace. */
    bool has_data;
};

static inline bool plan_is_attempt(const struct write_plan *p)
{
    return p->kind == PLAN_PUT || p->kind == PLAN_RMW || p->kind == PLAN_RIDE;
}

struct write_note {
    struct write_name name;
    struct write_plan plan;
    struct tag passed;   /* The tag under which the write has come to this replica; zero: none. */
    bool is_collected;   /* ONCE-13: the key was collected since. */
    bool follows_parent; /* STG-64: it is a link, and its sender has the note of the parent too. */
    struct bytes key, data;
};

enum { NOTE_HEAD_LEN = WRITE_NAME_LEN + 4 + 4 + TAG_WIRE_LEN + 4 + 8 + TAG_WIRE_LEN + 2 + 4 };

static inline size_t note_len(const struct write_note *m)
{
    return NOTE_HEAD_LEN + m->key.n + m->data.n;
}

/* The data of a ride is the name of its convoy, and with NAME_NOTE_NEW the rider's answer. */
static inline struct write_name ride_convoy(struct bytes data, struct bytes *ret_answer)
{
    struct reader r = {.rest = data};
    struct write_name convoy;

    get_write_name(&r, &convoy);
    *ret_answer = get_rest(&r);
    return r.failed ? (struct write_name){0} : convoy;
}

/* All but the data, whose m->data.n bytes must follow. */
void put_note_head(struct writer *w, const struct write_note *m);
void put_note(struct writer *w, const struct write_note *m);
/* Fails the reader if the note is malformed. Views borrow from it. */
void get_note(struct reader *r, struct write_note *ret);
/* MALFORMED unless `from` is exactly one note. */
enum err note_decode(struct bytes from, struct write_note *ret);

/* ONCE-9 to ONCE-11, in milliseconds of the group's time. */
struct clock_marks {
    uint64_t own;       /* What this replica's host makes of it. */
    uint64_t agreed;    /* A majority of the hosts has come so far. */
    uint64_t ready;     /* No write that ends by then is unsettled here. */
    uint64_t barred;    /* A majority was ready so far, and so was this replica. */
    uint64_t ended;     /* A majority has barred so far. */
    uint64_t ts;        /* No time: the greatest timestamp given out or seen (ABD-17). */
    uint64_t leftovers; /* No time: classes of keys (RMW-22). */
};

enum { CLOCK_MARKS_LEN = 7 * 8 };

void put_clock_marks(struct writer *w, const struct clock_marks *m);
void get_clock_marks(struct reader *r, struct clock_marks *ret);

#endif
