// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_CLAIMS_H
#define GATEWAY_ENGINE_CLAIMS_H

/*
 * GW-73: a session whose client has left *claims* the keys that it has yet to write. A command that
 * arrives later is not dispatched while one of its keys has an earlier claim. Such sessions gather
 * at the main engine, and so do the commands that have to wait for them.
 */

#include "gateway/engine/leftovers.h"

/* For a session whose client has left, whenever it has advanced. */
void claims_update(struct session *s);
/* Lets the commands behind such a session look again, if they may have cause to. */
void claims_review(struct session *s);
/* The session ends, or leaves its engine. */
void claims_forget(struct session *s);

bool claims_may_dispatch(struct call *c);
static inline bool claims_let_dispatch(struct call *c)
{
    const struct engine *e = c->session->engine;

    return (e->leftovers.unsettled_us == 0 && !engine_is_resuming(e) &&
            atomic_load(&e->shared->leftovers_n) == 0) ||
           claims_may_dispatch(c);
}

/* Lets the commands try again that wait for another thread, when that is due. */
void claims_poll(struct engine *e);

#endif
