// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CHANNELS_RETAINED_H
#define CLIENT_CHANNELS_RETAINED_H

/* PUB-2: a client numbers its messages, and holds them until every listener has them, so that it
 * can send them to the next broker. Pure. */

#include "trusted/mem/heap.h"
#include "trusted/wire/channel_wire.h"

/* Begins as zeros, but for the heap. Serials begin at 1. */
struct retained {
    struct heap *heap;
    struct retained_list *first, *last;
    size_t bytes;
    uint64_t issued;    /* the last serial that was used; not all are of a message that is held */
    uint64_t held;      /* that of the last message that is held, or was */
    uint64_t promised;  /* The owner counts the messages up to here as published. */
    uint64_t accepted;  /* The present broker has the messages up to here. */
    uint64_t settled;   /* None up to here is held. */
    uint64_t forgotten; /* the last that is unsettled and cannot be sent again, or 0 */
    struct channel_epoch latest, past;
};

static inline bool retained_must_repeat(const struct retained *r)
{
    return r->held > r->accepted;
}

/* Gives the PUBLISH items of a list their serials, and returns the first. */
uint64_t retained_issue(struct retained *r, struct bytes items);
/* Holds the messages among the first `n` items of that list. Returns the last serial, or 0. */
uint64_t retained_hold(struct retained *r, uint64_t serial, struct bytes items, size_t n);
/* The next messages that the present broker lacks. Empty: none, or some are forgotten. */
struct bytes retained_next(const struct retained *r, uint64_t *ret_serial);
/* Lets go of the messages that the broker has accepted, below the serial `unsettled`. */
void retained_settle(struct retained *r, uint64_t unsettled, struct channel_epoch epoch);
void retained_begin_term(struct retained *r);
/* Frees the messages above `promised`. */
void retained_give_up_doubts(struct retained *r);
/* Frees all messages, which then count as forgotten. */
void retained_forget(struct retained *r);

#endif
