// SPDX-License-Identifier: Apache-2.0
/* Judges the history of a run that has ended. */
#include "sim/check/once.h"
#include "sim/run.h"

#include <inttypes.h>

static void judge(struct run *r)
{
    static const char *const kinds[] = {"", "read", "write", "exchange", "addition", "append"};
    struct linear_op worst = {0};
    uint32_t key = 0;

    switch (history_check(&r->history, r->swarm.keys_n, &key, &worst)) {
    case LINEAR_YES:
        break;
    case LINEAR_NO:
        r->verdict = VERDICT_HELD; /* says more than whatever was found on the way */
        run_fault(r, VERDICT_WRONG,
                  "key %u is NOT LINEARIZABLE: no order gets past the %s of value #%" PRIu64, key,
                  kinds[worst.kind], worst.value);
        break;
    case LINEAR_GAVE_UP:
        r->undecided = true; /* too many operations of unknown outcome at once */
        break;
    }
    if ((r->verdict == VERDICT_WRONG || r->undecided) && r->trace.verbose) {
        history_print(&r->history, key, stdout);
    }
}

enum verdict run_judge(struct run *r)
{
    r->ops->close(r);
    once_judge(r);
    judge(r);
    return r->verdict;
}
