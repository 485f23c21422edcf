// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_COPY_COPY_INTERNAL_H
#define TRUSTED_COPY_COPY_INTERNAL_H

/*
 *   copy.c         the phases of a stream, and taking pages over
 *   copy_range.c   the ranges of a stream, their questions and their memory
 *   copy_lead.c    which stream copies keys
 *   copy_cache.c   values from a former disk
 *   copy_page.c    the voter's side
 */

#include "trusted/copy/copy.h"

struct copy_bound {
    uint16_t n;
    uint8_t p[KEY_MAX];
};

/* The keys after `after` and up to `high`, which is included. An empty bound is no bound. The
 * ranges of a stream cover all that it has not copied yet. In phases other than COPY_KEYS a stream
 * has one, as its cursor. */
struct copy_range {
    struct copy_bound after, high;
    /* Not zero: the next page begins with `after` itself, which was copied with this tag. In
     * COPY_NOTES its ts is the cursor. */
    struct tag again;
    uint32_t need; /* bytes of the entry that comes next, if the voter has said so */
    /* Of the question under way. */
    bool is_asked;
    bool is_list_full;
    uint32_t ticket, stamp;
    uint64_t asked_ns;
    size_t cost;
    struct mbytes body; /* empty unless it is COPY_RANGE or COPY_DIFF */
    struct bytes held;  /* in `body`: the listed keys. COPY_DIFF sends their fingerprints. */
    struct bytes reach; /* in `body`: the question ends here, before the range; or empty */
};

static inline struct bytes copy_bound_bytes(const struct copy_bound *b)
{
    return (struct bytes){b->p, b->n};
}

static inline void copy_bound_set(struct copy_bound *b, struct bytes key)
{
    bytes_copy(b->p, key);
    b->n = (uint16_t)key.n;
}

static inline const struct abd_limits *copy_limits(const struct copy_member *m)
{
    return m->limits != NULL ? m->limits : &ABD_LIMITS;
}

static inline bool copy_is_by_ranges(const struct copy_stream *s)
{
    return s->phase == COPY_KEYS;
}

static inline bool copy_has_cache(const struct copy *c)
{
    return c->own.cache != NULL && c->own.cache->n != 0;
}

/* ---- copy_range.c ---- */

/* A new range that reaches to the end. NULL: there is no memory, or the stream has too many. */
struct copy_range *copy_range_open(struct copy *c, struct copy_stream *s, struct bytes after);
void copy_range_close(struct copy *c, struct copy_stream *s, struct copy_range *r);
/* Makes what lies after `at` a range of its own, if `at` is inside and the stream could have one
 * more page under way. */
bool copy_range_split(struct copy *c, struct copy_stream *s, struct copy_range *r, struct bytes at);
/* Asks for the next page of one of the ranges. BUSY: not before an answer. ENCLAVE_MEMORY. */
enum err copy_range_ask(struct copy *c, struct copy_stream *s, uint64_t now_ns,
                        struct copy_question *ret);
/* The range whose question has this ticket, or NULL. */
struct copy_range *copy_range_asked(const struct copy_stream *s, uint32_t ticket);
void copy_range_end_question(struct copy *c, struct copy_stream *s, struct copy_range *r);

/* ---- copy_lead.c ---- */

/* Takes the lead from a stream that is down, done or slow, and gives it to the fastest other. */
void copy_lead_review(struct copy *c, uint64_t now_ns);
/* The stream has to wait for a repair: any other that can take the lead gets it. */
void copy_lead_yield(struct copy *c, struct copy_stream *s, uint64_t now_ns);
void copy_lead_note_answer(struct copy_stream *s, uint64_t took_ns);
/* When copy_lead_review will change something. */
uint64_t copy_lead_deadline(const struct copy *c);

#endif
