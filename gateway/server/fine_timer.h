// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_FINE_TIMER_H
#define GATEWAY_SERVER_FINE_TIMER_H

/*
 * A timer with a resolution of microseconds, for the gaps between the commits at a busy key
 * (GW-39). libevent's timers follow the coarse clock, and can be late by several round trips. Its
 * precise mode would cost a system call in every turn of the loop.
 */

#include <event2/event.h>
#include <stdint.h>

struct fine_timer {
    struct event *event; /* NULL until it is first set */
    uint64_t at_us;      /* on CLOCK_MONOTONIC; 0: it was never set */
};

/* Calls `on_due` at that time. Without timerfd, as under Gramine, or without a free descriptor, it
 * does nothing, so the caller also needs an ordinary timer. */
void fine_timer_set(struct fine_timer *t, struct event_base *base, uint64_t at_us,
                    event_callback_fn on_due, void *arg);
void fine_timer_close(struct fine_timer *t);

#endif
