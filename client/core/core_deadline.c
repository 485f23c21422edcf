// SPDX-License-Identifier: Apache-2.0
/* When the core next has something to do. */
#include "client/core/core_internal.h"

uint64_t core_deadline(const struct core *c)
{
    const struct alarm *first = alarms_first(&c->alarms);
    uint64_t at = rpc_deadline(c->rpc), looks = core_look_deadline(c);

    if (c->done_helps.n != 0 || (!TAILQ_EMPTY(&c->reads.gathered) && c->looks.busy_n == 0)) {
        return c->now_ns;
    }
    if (c->silence.listens_until_ns != 0) {
        return c->silence.listens_until_ns;
    }
    at = looks < at ? looks : at;
    at = c->silence.due_ns < at ? c->silence.due_ns : at;
    at = c->stall.due_ns < at ? c->stall.due_ns : at;
    at = c->watches_due_ns < at ? c->watches_due_ns : at;
    return first != NULL && first->at_ns < at ? first->at_ns : at;
}
