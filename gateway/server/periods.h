// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_PERIODS_H
#define GATEWAY_SERVER_PERIODS_H

/* The main thread measures the load of all threads in short periods, and passes it to scaling.h. */

#include "gateway/server/threads.h"

void periods_begin(struct threads *all);
/* Ends the period if it is over, and may then set `is_balance_due`. */
void periods_advance(struct threads *all);
/* UINT64_MAX: the period may go on until something happens. */
uint64_t periods_due_ms(const struct threads *all);

#endif
