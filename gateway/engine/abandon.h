// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_ABANDON_H
#define GATEWAY_ENGINE_ABANDON_H

/*
 * GW-58: what happens to the commands of a client that has gone during a stall. Those that have
 * not started are dropped, and the writes of the others are withdrawn. The driver decides which
 * connections are abandoned (driver/abandoned.c), and cancels their requests at the store.
 */

#include "gateway/engine/call.h"

/* Sets `has_input_ended`. If commands are left, the session joins the engine's `closed` list. */
void session_note_input_end(struct session *s);
/* Takes it off that list, if it is there. */
void abandon_forget(struct session *s);
/* Whether the session's input is read beyond its usual limits, because its commands have stalled.
 * Otherwise the end of the connection would stay hidden behind the rest of a long pipeline. */
bool abandon_reads_on(const struct session *s);
/* None of its commands may change data from now on. */
void session_abandon(struct session *s);

/* Withdraws the writes of the batch's present attempt, unless it has not begun to evaluate. If they
 * turn out not to have happened, the batch makes another attempt. */
void attempt_withdraw(struct batch *b);
/* Whether this is a write that must not be sent, or is to be cancelled if it has been. */
bool ask_is_withdrawn(const struct ask *a);
/* A withdrawn write that is under way locks its keys until it has its result. So it cannot overtake
 * a later write at this gateway, such as its own client's next command. */
void abandon_lock_keys(struct engine *e, struct ask *a);
void abandon_unlock_keys(struct engine *e, struct ask *a);
/* Whether this is a command's single write of such a key. AVO_BUSY makes that command wait. */
bool ask_meets_withdrawn(const struct engine *e, const struct ask *a);

/* Whether this process has just not run for a second or more. Clients may have given up meanwhile,
 * so nothing is sent to the store until their connections have been read. */
static inline bool engine_is_resuming(const struct engine *e)
{
    enum { PAUSE_MS = 1000 };

    if (planted(e->plants, GATEWAY_PLANT_RESUMES_AT_ONCE)) {
        return false;
    }
    return e->resume_left_ms != 0 || (e->served_ms != 0 && e->now_ms - e->served_ms > PAUSE_MS);
}

#endif
