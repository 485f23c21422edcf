// SPDX-License-Identifier: Apache-2.0
/* GW-58: cancels the writes of abandoned connections at the store. */
#include "client/withdraw.h"
#include "common/arithmetic.h"
#include "gateway/driver/internal.h"
#include "gateway/engine/abandon.h"

enum {
    /* After a pause of this process, the connections are read for so long. A turn counts only up to
     * the second limit, because the process may still get little of a processor. */
    RESUME_MS = 100,
    TURN_MS_MAX = 10,
};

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

/* Returns whether the connections have been read for long enough. */
static NOINLINE bool resume(struct engine *e)
{
    if (e->resume_left_ms == 0) {
        e->resume_left_ms = RESUME_MS;
    } else {
        e->resume_left_ms -=
            lesser(e->resume_left_ms, lesser(e->now_ms - e->resume_turn_ms, TURN_MS_MAX));
    }
    e->resume_turn_ms = e->now_ms;
    return e->resume_left_ms == 0;
}

bool driver_begin_turn(struct engine *e)
{
    struct user *u;

    if (engine_is_resuming(e) && !resume(e)) {
        return false;
    }
    e->served_ms = e->now_ms;
    if (!LIST_EMPTY(&e->closed)) {
        abandon_check_closed(e);
    }
    LIST_FOREACH (u, &e->users, link) { /* This comes before any batch takes its locks. */
        if (u->has_withdrawn_asks) {
            driver_cancel_withdrawn((struct driver_user *)u);
        }
    }
    return true;
}
