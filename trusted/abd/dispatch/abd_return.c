// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/abd_return.h"
#include "trusted/abd/dispatch/abd_dispatch.h"
#include "trusted/abd/stage/abd_span.h"

/* Equal keys keep the heap of timers in order. */
void abd_return_end_operations(struct abd *a)
{
    a->once.stages.are_paused = true;
    abd_spans_keep_for_return(a);
    for (uint32_t i = 0; i < a->timers_n; i++) {
        a->ops[a->timers[i]].expires_at_ns = a->now_ns;
    }
}

void abd_return_drop_proposals(struct abd *a)
{
    abd_acceptor_drop_all(a);
}

void abd_return_end_writes(struct abd *a)
{
    const uint64_t ms = abd_clock_founding_ms(a);

    abd_clock_import(a, &(struct clock_marks){.agreed = ms, .barred = ms, .ended = ms});
    abd_clock_sweep_within(a, 0);
}
