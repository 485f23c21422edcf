// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_DISPATCH_ABD_DISPATCH_H
#define TRUSTED_ABD_DISPATCH_ABD_DISPATCH_H

/* The top of the machine, which knows all parts and hands each event to one of them. */

#include "trusted/abd/eviction/abd_evict.h"
#include "trusted/abd/expiry/abd_expiry.h"
#include "trusted/abd/expiry/abd_late_timers.h"
#include "trusted/abd/expiry/abd_reaper.h"
#include "trusted/abd/gc/abd_gc.h"
#include "trusted/abd/once/abd_once.h"
#include "trusted/abd/stage/abd_stage.h"

/* ---- abd_answer.c: what peers ask ---- */

void abd_on_ask(struct abd *a, const struct abd_in *in, struct abd_out *out);

/* ---- abd_coordinator.c: hands answers and alarms to their operations ---- */

/* ANSWER or CALL_FAILED. */
void abd_on_call_ended(struct abd *a, const struct abd_in *in, struct abd_out *out);
/* MEM-8: begins the round of a stale operation again, among the members there are now. */
void abd_restart(struct abd *a, struct abd_op *op, struct abd_out *out);
/* The deadline of the operation has come. */
void abd_expire(struct abd *a, struct abd_op *op, struct abd_out *out);
/* Its alarm HEDGE, RETRY or PAUSE has rung. */
void abd_nudge(struct abd *a, struct abd_op *op, struct abd_out *out);

/* ---- abd_batch_events.c ---- */

void abd_batch_on_request(struct abd *a, const struct abd_in *in, struct abd_out *out);
void abd_batch_on_call_ended(struct abd *a, const struct abd_in *in, struct abd_out *out);
/* Serves one batch whose time has come. False: none. */
bool abd_batch_serve(struct abd *a, struct abd_out *out);
/* After a peer or the members changed, for the batch at a place. */
void abd_batch_sweep(struct abd *a, uint32_t place, struct abd_out *out);

/* ---- abd_background.c ---- */

void abd_reclaim_init(struct abd *a);
void abd_reclaim_fini(struct abd *a);
/* Its time is a->expiry.at_ns. It begins one batch at most. */
void abd_reclaim_step(struct abd *a, struct abd_out *out);

static inline uint8_t abd_majority_of_voters(const struct abd *a)
{
    return abd_has_plant(a, ABD_PLANT_QUORUM_OF_ONE)
               ? 1
               : (uint8_t)(abd_set_n(a->quorum.voters) / 2 + 1);
}

#endif
