// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_EXPIRY_ABD_EXPIRY_H
#define TRUSTED_ABD_EXPIRY_ABD_EXPIRY_H

/*
 * Keys that expire: docs/internals/protocol/expiry.md. Each replica times a lease on its own
 * stopwatch. One stopwatch that has run out raises a suspicion, a majority of them gives the
 * verdict, and a read-modify-write carries it out.
 */

#include "trusted/abd/abd.h"

struct abd_op;

static const uint64_t ABD_MS = UINT64_C(1000000);

/* Who waits for a read-modify-write. */
enum abd_asker { ABD_FOR_CLIENT = 0, ABD_FOR_BATCH, ABD_FOR_REAPER };

/* What a read-modify-write knows about the lease of its base. */
struct abd_expiry {
    struct tag judged;           /* the lease that left_ms is of; zero: none yet */
    uint64_t left_ms;            /* by a majority of stopwatches; 0: it has expired */
    uint64_t reply_ms;           /* what the key has left after the operation */
    uint64_t said_ms[NODES_MAX]; /* LEASE: the answers so far, in rising order */
    uint32_t item;               /* FOR_BATCH; the operation's `user` is the cookie of the batch */
    uint8_t said_n;
    uint8_t rereads; /* because the lease had been replaced */
    uint8_t asker;
    bool suspected;  /* Somebody's stopwatch has run out. */
    bool after_read; /* LEASE: a majority is known to hold the base. */
    bool reaping;    /* The proposal is the tombstone of an expired key, and no client's write. */
};

struct abd_reaper {
    uint64_t at_ns;      /* the next step */
    uint64_t soonest_ms; /* No key that this pass has left behind needs a look before then. */
    uint32_t running;    /* checks */
    bool walking;
    uint16_t low_n;
    uint8_t low[BOUND_MAX];
};

/* ---- abd_stopwatch.c: this replica's own opinion ---- */

uint64_t abd_time_left(const struct abd *a, const struct value_head *h);
/* Whether the stopwatch of the key has run out here. False without one, or if it does not open. */
bool abd_is_due(struct abd *a, struct bytes key);
/* Whether a scan must read this key again: it is due, or may be an intent (TXN-1). */
bool abd_walk_is_due(struct abd *a, struct store_walk *w);
/* What this replica answers to LEASE. */
uint64_t abd_lease_left(struct abd *a, struct bytes key, struct tag lease);
/* store_apply for a value with a head: its stopwatch starts, or goes on. */
RESULT abd_keep_headed(struct abd *a, struct bytes key, struct tag tag, struct bytes value,
                       bool *ret_applied);
RESULT abd_copy_in_headed(struct abd *a, const struct abd_copied *m, bool *ret_applied);
/* After a repair, which has brought the stopwatch of another replica. */
void abd_restart_stopwatch(struct abd *a, struct bytes key);
/* abd_show for a value with a head, which stands in `room` if `values`. Returns its length. */
uint32_t abd_show_headed(struct abd *a, struct bytes key, bool values, struct mbytes room,
                         struct store_entry e, struct look_item *ret);

/* ---- abd_expiry.c: the verdict of a majority ---- */

/* The lease of the value that stands in the operation. */
struct tag abd_lease_of(const struct abd_op *op);
/* Whether a read-modify-write must ask about that lease before it is evaluated. */
bool abd_expiry_is_open(const struct abd_op *op);
bool abd_has_expired(const struct abd_op *op);
/* The round LEASE. It ends in abd_rmw_read_done if `after_read`, else in abd_rmw_go. */
void abd_expiry_ask(struct abd *a, struct abd_op *op, bool after_read, struct abd_out *out);
void abd_expiry_answer(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                       struct abd_out *out);
/* An alarm of the round has rung. Returns true if that has ended it. */
bool abd_expiry_nudge(struct abd *a, struct abd_op *op, struct abd_out *out);
/* A get has read a value with a lease, and goes on as a read-modify-write to have it judged. */
void abd_expiry_take_get(struct abd *a, struct abd_op *op, struct abd_out *out);
/* Such a get without a client. It begins in a later step. BUSY, ENCLAVE_MEMORY. */
RESULT abd_expiry_check(struct abd *a, struct bytes key, enum abd_asker asker, uint64_t until_ns,
                        struct abd_out *out, struct abd_op **ret);
void abd_expiry_checked(struct abd *a, struct abd_op *op, enum err status, struct abd_out *out);

/* ---- abd_reaper.c: expired keys that nobody asks for ---- */

void abd_reaper_init(struct abd *a);
/* A stopwatch runs out at this time. */
void abd_reaper_note(struct abd *a, uint64_t at_ms);
void abd_reaper_step(struct abd *a, struct abd_out *out);
void abd_reaper_checked(struct abd *a, enum err status);

#endif
