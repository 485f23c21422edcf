// SPDX-License-Identifier: Apache-2.0
/* Expiry and eviction share one timer. This gives each its turn, and its batches when they end. */
#include "trusted/abd/dispatch/abd_dispatch.h"

enum { WAIT_MS = 100 }; /* for a vote, a majority or memory */

void abd_reclaim_init(struct abd *a)
{
    a->expiry.at_ns = a->expiry.reaper.step_ns = a->expiry.reaper.soonest_ms = ABD_NEVER;
}

void abd_reclaim_fini(struct abd *a)
{
    abd_wheel_clear(a);
    abd_evictor_fini(a);
}

static uint64_t evictor_deadline(struct abd *a)
{
    if (abd_evictor_need(a)) {
        return a->expiry.evictor->at_ns;
    }
    return a->expiry.policy.mode == EVICTION_NONE ? ABD_NEVER : a->now_ns + WAIT_MS * ABD_MS;
}

void abd_reclaim_step(struct abd *a, struct abd_out *out)
{
    bool can_delete =
        (a->quorum.voters & a->self_bit) != 0 && abd_is_quorum(a->quorum, a->up | a->self_bit);
    uint64_t soonest_ns = a->now_ns, at_ns;

    if (!can_delete) {
        soonest_ns += WAIT_MS * ABD_MS;
    } else if (evictor_deadline(a) <= a->now_ns) {
        abd_evict_step(a, out);
    } else {
        abd_reaper_step(a, out);
    }
    a->counters.expiry_overdue = abd_wheel_overdue(a) + abd_walk_overdue(a).n +
                                 a->expiry.reaper.keys_n + a->expiry.reaper.checks_n;
    a->counters.eviction_blocked = a->expiry.evictor != NULL && a->expiry.evictor->is_futile;
    at_ns = lesser(abd_reaper_deadline(a), evictor_deadline(a));
    a->expiry.at_ns = at_ns > soonest_ns ? at_ns : soonest_ns;
}

void abd_reclaim_ended(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    abd_reap_give_up(a, b);
    if (b->kind == BATCH_KIND_EVICT) {
        abd_evict_ended(a, b);
    } else {
        abd_reaper_ended(a, b, out);
    }
}
