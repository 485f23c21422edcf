// SPDX-License-Identifier: Apache-2.0
/* GW-58: cancels at the store the writes that the engine has withdrawn. */
#include "gateway/engine/leftovers.h"
#include "client/withdraw.h"
#include "common/arithmetic.h"
#include "gateway/driver/internal.h"

enum {
    /* After a pause of this process, the connections are read for so long. A turn counts only up to
     * the second limit, because the process may still get little of a processor. */
    RESUME_MS = 100,
    TURN_MS_MAX = 10,
};

/* The client asks this about each write that it has under way. */
static bool select_withdrawn(void *unused, uint64_t user)
{
    (void)unused;
    return ask_is_withdrawn((struct ask *)(uintptr_t)user);
}

void driver_cancel_withdrawn(struct driver_user *d)
{
    struct ask *ask;

    d->user.has_withdrawn_asks = false;
    client_withdraw(d->client, select_withdrawn, nullptr);
    STAILQ_FOREACH (ask, &d->multi_puts, link) {
        if (ask_is_withdrawn(ask)) {
            client_withdraw_batch(((struct multi_put *)ask)->handle);
        }
    }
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
    if (engine_is_resuming(e) && !resume(e)) {
        return false;
    }
    e->served_ms = e->now_ms;
    return true;
}
