// SPDX-License-Identifier: Apache-2.0
/*
 * CLI-46: an operation leaves a coordinator after a share of its time. A gateway's operations have
 * a long timeout, so that they outlast a stall of the majority, but one bad coordinator must still
 * cost only a moment. So they take these shares of a shorter time, the pace. Like TCP's
 * retransmission timeout it grows when writes are slow, or they would move in circles.
 */
#include "client/core/core_internal.h"
#include "common/arithmetic.h"

static const uint64_t SLOW_WRITE_COUNTS_NS = UINT64_C(10000000000);

enum { SLOW_WRITES = 8, ROUND_TRIPS = 32, REPETITION_FACTOR = 4 };

void core_pace_note_write(struct core *c, uint64_t took_ns)
{
    const uint64_t ns = SLOW_WRITES * took_ns;

    if (ns > CORE_PACE_NS && !planted(c->plants, CORE_PLANT_FIXED_PACE)) {
        c->pace.ns = greater(ns, c->now_ns < c->pace.until_ns ? c->pace.ns / 8 * 7 : 0);
        c->pace.until_ns = c->now_ns + SLOW_WRITE_COUNTS_NS;
    }
}

uint64_t core_pace_ns(const struct core *c, const struct op *o)
{
    const uint64_t timeout_ns = o->share_ns * CORE_CALLS_MAX;
    uint64_t ns = greater(CORE_PACE_NS, ROUND_TRIPS * c->speed.near[o->group].majority_ns);

    if (!core_is_paced(c, o)) {
        return timeout_ns;
    }
    if (c->now_ns < c->pace.until_ns) {
        ns = greater(ns, c->pace.ns);
    }
    if (o->naming == OP_REPEATS) {
        ns *= REPETITION_FACTOR;
    }
    return lesser(ns, timeout_ns);
}

uint64_t core_pace_moves_at_ns(const struct core *c, const struct op *o)
{
    const struct op_call *call = &o->calls[0];
    uint64_t allowed_ns, waited_ns;

    if (!core_is_paced(c, o) || op_is_read(o) || !core_session(c, call->place, o->shard)->up ||
        core_spreads_withdrawal(c, o)) {
        return 0;
    }
    allowed_ns = (core_pace_ns(c, o) + core_allowance_ns(c, o->value_len, 0)) / 8 * 5;
    waited_ns = core_speed_clock(c) - call->began_ns;
    return waited_ns < allowed_ns ? c->now_ns + lesser(allowed_ns - waited_ns, CORE_PACE_NS) : 0;
}
