// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_ABANDON_H
#define GATEWAY_ENGINE_ABANDON_H

/*
 * GW-58: what happens to the commands of a client that has waited for them, and then gone. Those
 * that have not started are dropped, and the writes of the others are withdrawn. The driver cancels
 * their requests at the store (driver/abandoned.c).
 *
 * A client may also send its commands and close at once, or close only its sending side. Those
 * commands must run. On the wire, only the time of the close tells these cases from a timeout.
 */

#include "gateway/engine/call.h"

struct close_time {
    uint64_t at_ms;            /* The connection has ended no later than this. */
    uint64_t after_silence_ms; /* Until then, the client had sent nothing for at least so long. */
};

/* Ends the session's input, because its connection has ended. If the client has waited for a reply
 * before that, the session is abandoned. If that is in doubt, it joins the engine's `closed`
 * list. */
void session_note_close(struct session *s, struct close_time close);
/* Abandons the sessions on that list whose replies are late. */
void abandon_check_closed(struct engine *e);
/* Takes the session off that list, if it is there. */
void abandon_forget(struct session *s);
/* For how long the client has been waiting for its next reply; 0 if it is not waiting. */
uint64_t abandon_wait_ms(const struct session *s);
/* Whether the session's input is read beyond its usual limits. Otherwise the end of the connection
 * would stay hidden behind a large request, or behind the rest of a pipeline that has stalled. */
bool abandon_reads_on(const struct session *s);
/* Answers a command that is not run because its session is abandoned. */
void abandon_refuse(struct call *c);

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
