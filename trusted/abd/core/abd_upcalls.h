// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_CORE_ABD_UPCALLS_H
#define TRUSTED_ABD_CORE_ABD_UPCALLS_H

/*
 * The only functions that a part may call in a part above it (ADR 211). They are called directly,
 * because most are on the path of every operation.
 */

#include "trusted/abd/core/abd_core.h"

struct abd_batch;

/* ---- An operation changes its protocol on the way: a read-modify-write runs a get, a get of an
 * expiring key goes on as a read-modify-write, and a repetition runs all of them. Only
 * dispatch/abd_op.c knows who continues. ---- */

/* Asks the peers that the round still needs and that can be asked now. Any phase may be next. */
void abd_pursue(struct abd *a, struct abd_op *op, struct abd_out *out);
/* Goes on if a majority has applied the value. Puts, gets and commits share that round. */
void abd_check_applied(struct abd *a, struct abd_op *op, struct abd_out *out);
/* A majority holds the value that was read, for a client or for a read-modify-write. */
void abd_finish_read(struct abd *a, struct abd_op *op, struct abd_out *out);
/* Hands the outcome to the client, repetition, convoy, batch or reaper that waits for it. */
void abd_finish(struct abd *a, struct abd_op *op, enum err status, struct abd_out *out);
/* Begins the first attempt of a client's staged commit. A repetition gets COMMIT_DECLINED. */
enum err abd_stage_start(struct abd *a, struct abd_op *op, const struct client_request *r,
                         struct abd_out *out);

/* ---- Any allocation may end a tail to get its memory (ABD-14), and the parts have attached
 * memory to that tail. None of these begins or continues a round. ---- */

/* The operation is done with its value, which goes to the note if that still needs it. */
void abd_attempt_hand_over(struct abd *a, struct abd_op *op);
/* These free op->rmw, op->repeat and op->stage, from which no call may borrow. */
void abd_rmw_free(struct abd *a, struct abd_op *op);
void abd_repeat_free(struct abd *a, struct abd_op *op);
void abd_stage_free(struct abd *a, struct abd_op *op);
/* Gives up the oldest tail of a batch. False: there is none. */
bool abd_batch_relieve(struct abd *a, struct abd_out *out);

/* ---- A round of collection begins as a multi-get (COL-4), and goes on in the same batch. ---- */

/* Every member holds the tombstones that are left in the batch, or something newer. */
void abd_collect_established(struct abd *a, struct abd_batch *b, struct abd_out *out);
/* The batch has failed, and the members may have to be told to go back (COL-8). */
void abd_collect_failed(struct abd *a, struct abd_batch *b, struct abd_out *out);

/* ---- A batch of expiry or eviction has ended, in any way. The caller then gives it up. ---- */

void abd_reclaim_ended(struct abd *a, struct abd_batch *b, struct abd_out *out);

#endif
