// SPDX-License-Identifier: Apache-2.0
#include "sim/check/undone.h"

#include "sim/faults/power.h"

void undone_excuse(struct run *r)
{
    for (size_t i = 0; i < r->history.n; i++) {
        struct history_op *o = &r->history.ops[i];

        if (o->op != CLIENT_RMW && o->returned && (o->status == OK || o->status == ERR_NOT_FOUND) &&
            power_may_undo(r, o->call_at_ns, o->ret_at_ns)) {
            trace_event(&r->trace, r->world.now_ns, "may be undone", i + 1, o->status, 0);
            o->status = ERR_INDETERMINATE;
        }
    }
}
