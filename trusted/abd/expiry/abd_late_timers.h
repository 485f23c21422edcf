// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_EXPIRY_ABD_LATE_TIMERS_H
#define TRUSTED_ABD_EXPIRY_ABD_LATE_TIMERS_H

/* Finds the timers that have started later than those of a majority, and corrects them (EXP-14). */

#include "trusted/abd/reclaim/abd_reclaim.h"

/* Begins the next few comparisons. It is called with each page of anti-entropy. */
void abd_late_timers_step(struct abd *a, struct abd_out *out);

/* These are for operations of the kind ABD_OP_TIMER. */
void abd_late_timer_ask(struct abd *a, struct abd_op *op, struct abd_out *out);
void abd_late_timer_answer(struct abd *a, struct abd_op *op, uint8_t bit,
                           const struct peer_answer *m, struct abd_out *out);
void abd_late_timer_ended(struct abd *a, enum err status);

#endif
