// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_LEFTOVERS_H
#define GATEWAY_ENGINE_LEFTOVERS_H

/*
 * GW-58: the commands that a client has sent before it left are *leftovers*. They run, but must
 * not undo what the client does next.
 *
 *   claims.c      At this gateway, later commands wait behind them (GW-73).
 *   overwrites.c  One that would undo a later write of any gateway is dropped (GW-76, GW-77).
 *   leftovers.c   A write that is slow to complete is withdrawn, so that it can be judged anew.
 */

#include "gateway/engine/call.h"

/* The client has closed its connection, or its sending side. Some input may still be unread. Its
 * last bytes had arrived by `heard_us`, on the engine's clock. Only the first call counts. */
void session_note_leaving(struct session *s, uint64_t heard_us);
/* The gateway closes the connection. Its commands stop, and its writes are withdrawn. */
void session_dismiss(struct session *s);
/* Withdraws the writes that have become late. It is due at the engine's `leftovers.due_ms`. */
void leftovers_check(struct engine *e);
/* The replicas have just said that the session's next writes may leave. */
void leftover_note_verdict(struct session *s);
/* Whether a step may still run. False: it has replied. */
bool leftover_may_run(struct call *c);
/* GW-77: whether the step writes, and its user has the rights to hold its keys (TXN-15). */
bool leftover_may_hold(const struct call *c);
/* Answers a command that has ended with its connection. */
void leftover_refuse(struct call *c);

/* For how long the client has been waiting for its next reply; 0 if it is not waiting. */
uint64_t session_wait_ms(const struct session *s);
/* Whether the session's input is read beyond its usual limits. Otherwise the end of the connection
 * would stay hidden behind a large request, or behind the rest of a pipeline that has stalled. */
bool session_reads_on(const struct session *s);

/* Withdraws the writes of the batch's present attempt, unless it has not begun to evaluate. If they
 * turn out not to have happened, the batch makes another attempt. */
void attempt_withdraw(struct batch *b);
/* Whether this is a write that must not be sent, or is to be cancelled if it has been. */
bool ask_is_withdrawn(const struct ask *a);

/* Whether this process has just not run for a second or more. Clients may have left meanwhile, so
 * nothing is sent to the store until their connections have been read. */
static inline bool engine_is_resuming(const struct engine *e)
{
    enum { PAUSE_MS = 1000 };

    if (planted(e->plants, GATEWAY_PLANT_RESUMES_AT_ONCE)) {
        return false;
    }
    return e->resume_left_ms != 0 || (e->served_ms != 0 && e->now_ms - e->served_ms > PAUSE_MS);
}

#endif
