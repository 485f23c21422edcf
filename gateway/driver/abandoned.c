// SPDX-License-Identifier: Apache-2.0
/*
 * GW-58: decides which connections count as abandoned, and cancels their writes at the store.
 *
 * A client may send its commands and close without waiting for the replies, and those must run. So
 * the end of a connection's input abandons its commands only if the store stalls too.
 */
#include "client/quorum.h"
#include "client/withdraw.h"
#include "common/arithmetic.h"
#include "gateway/driver/internal.h"
#include "gateway/engine/abandon.h"

enum {
    /* A client that has waited for so long before it closes has probably run into its timeout. */
    WAITED_MS = 80,
    /* A request without an answer for so long means a stall: after such a wait, and otherwise. */
    SHORT_STALL_MS = 200,
    STALL_MS = 1000,
    CHECK_MS = 20,
    /* After a pause of this process, the connections are read for so long. A turn counts only up to
     * the second limit, because the process may still get little of a processor. */
    RESUME_MS = 100,
    TURN_MS_MAX = 10,
};

/* A command may wait behind that of another user, so the requests of all users count. */
static uint64_t longest_wait_ms(const struct engine *e)
{
    uint64_t longest_ms = 0;
    const struct user *u;

    LIST_FOREACH (u, &e->users, link) {
        const uint64_t ms = client_longest_wait_ms(((const struct driver_user *)u)->client);

        /* Waiting for a transaction that sends heartbeats is no stall. */
        longest_ms = greater(longest_ms, lesser(ms, e->now_ms - u->heartbeat_ms));
    }
    return longest_ms;
}

static bool has_given_up(const struct session *s)
{
    const struct driver_user *d = (const struct driver_user *)s->user;
    const struct call *first = STAILQ_FIRST(&s->calls);
    const uint64_t active_ms = greater(s->heard_ms, s->replied_ms);
    const uint64_t limit_ms = s->ended_ms >= active_ms + WAITED_MS ? SHORT_STALL_MS : STALL_MS;
    const uint64_t now_ms = s->engine->now_ms;

    if (d->quorum.is_unreachable) {
        return true;
    }
    if (now_ms - active_ms < limit_ms) {
        return false;
    }
    /* This gateway does not see the requests of an executor. A blocking command waits there on
     * purpose, until it is recalled at the end of the input. */
    if (first->state == CALL_FORWARDED) {
        return !call_may_block(first) || now_ms - s->ended_ms >= limit_ms;
    }
    return d->user.replicas == 0 || longest_wait_ms(s->engine) >= limit_ms;
}

/* The client asks this about each write that it has under way. */
static bool select_withdrawn(void *engine, uint64_t user)
{
    struct ask *ask = (struct ask *)(uintptr_t)user;

    if (!ask_is_withdrawn(ask)) {
        return false;
    }
    abandon_lock_keys(engine, ask);
    return true;
}

/* A client's next command may have arrived in the same turn as the end of its connection. */
static void return_overtaking_writes(struct driver_user *d)
{
    STAILQ_HEAD(, ask) queued = STAILQ_HEAD_INITIALIZER(queued);
    struct ask *ask;

    STAILQ_CONCAT(&queued, &d->user.asks);
    while ((ask = STAILQ_FIRST(&queued)) != NULL) {
        STAILQ_REMOVE_HEAD(&queued, link);
        if (ask_meets_withdrawn(d->engine, ask)) {
            ask_finish(ask, &(struct avo_result){.status = AVO_BUSY});
        } else {
            STAILQ_INSERT_TAIL(&d->user.asks, ask, link);
        }
    }
}

void driver_cancel_withdrawn(struct driver_user *d)
{
    struct ask *ask;

    d->user.has_withdrawn_asks = false;
    client_withdraw(d->client, select_withdrawn, d->engine);
    STAILQ_FOREACH (ask, &d->multi_puts, link) {
        if (select_withdrawn(d->engine, (uintptr_t)ask)) {
            client_withdraw_batch(((struct multi_put *)ask)->handle);
        }
    }
    return_overtaking_writes(d);
    d->is_due = true;
}

/* This comes before any batch takes its locks. */
static void cancel_for_all_users(const struct engine *e)
{
    struct user *u;

    LIST_FOREACH (u, &e->users, link) {
        if (u->has_withdrawn_asks) {
            driver_cancel_withdrawn((struct driver_user *)u);
        }
    }
}

static NOINLINE void find_abandoned(struct engine *e)
{
    for (struct session *s = LIST_FIRST(&e->closed), *next; s != NULL; s = next) {
        next = LIST_NEXT(s, closed_link);
        if (s->user != NULL && !STAILQ_EMPTY(&s->calls) && has_given_up(s)) {
            session_abandon(s);
        } else if (session_is_quiet(s)) {
            abandon_forget(s);
        }
    }
    cancel_for_all_users(e);
    if (!LIST_EMPTY(&e->closed)) {
        engine_wake_at(e, e->now_ms + CHECK_MS);
    }
}

/* A connection that has ended since the last ordinary turn has done so during this stall. */
static NOINLINE void resume(struct engine *e)
{
    if (e->resume_left_ms == 0) {
        e->resume_left_ms = RESUME_MS;
    } else {
        e->resume_left_ms -=
            lesser(e->resume_left_ms, lesser(e->now_ms - e->resume_turn_ms, TURN_MS_MAX));
    }
    e->resume_turn_ms = e->now_ms;
    for (struct session *s = LIST_FIRST(&e->closed), *next; s != NULL; s = next) {
        next = LIST_NEXT(s, closed_link);
        if (s->ended_ms > e->served_ms) {
            session_abandon(s);
        }
    }
    if (e->resume_left_ms == 0) {
        cancel_for_all_users(e);
    }
}

bool driver_begin_turn(struct engine *e)
{
    if (engine_is_resuming(e)) {
        resume(e);
    }
    if (e->resume_left_ms != 0) {
        return false;
    }
    e->served_ms = e->now_ms;
    if (!LIST_EMPTY(&e->closed)) {
        find_abandoned(e);
    }
    return true;
}
