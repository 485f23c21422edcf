// SPDX-License-Identifier: Apache-2.0
#include "client/core/core_progress.h"

#include "client/core/core_internal.h"

static const uint64_t LIMIT_NS = CLIENT_TIMEOUT_MS_MAX * UINT64_C(1000000);

/* A coordinator gets half of the time, and sends a value to two replicas. This suffices for that
 * at 8 Mbit/s. */
enum { LONG_BYTES = 16 << 10, NS_PER_BYTE = 4000 };

static uint64_t timeout_of(const struct op *o)
{
    return o->share_ns * CORE_CALLS_MAX;
}

/* The steps of a commit keep to the deadline of their transaction. */
static bool may_extend(const struct core *c, const struct op *o)
{
    return c->config.extends_timeouts && o->rmw != CLIENT_RMW_TXN && !o->is_help;
}

static void extend(struct op *o, uint64_t at_ns)
{
    if (o->began_ns == 0) {
        o->began_ns = o->deadline_at_ns - timeout_of(o);
    }
    at_ns = at_ns < o->began_ns + LIMIT_NS ? at_ns : o->began_ns + LIMIT_NS;
    o->deadline_at_ns = at_ns > o->deadline_at_ns ? at_ns : o->deadline_at_ns;
}

uint64_t core_allowance_ns(const struct core *c, size_t bytes, uint64_t timeout_ns)
{
    uint64_t ns = (c->counters.held_bytes + bytes) * NS_PER_BYTE;

    if (!c->config.extends_timeouts || bytes <= LONG_BYTES) {
        return 0;
    }
    return ns < LIMIT_NS - timeout_ns ? ns : LIMIT_NS - timeout_ns;
}

/* The coordinator's timeout and the end of a write (ONCE-2) are fixed before the value leaves, and
 * the client does not see it travel among the replicas. So this time is given in advance. */
void core_progress_begin(struct core *c, struct op *o)
{
    size_t bytes = (size_t)o->key_len + o->value_len;

    if (!op_is_read(o) && may_extend(c, o)) {
        extend(o, o->deadline_at_ns + core_allowance_ns(c, bytes, timeout_of(o)));
    }
    c->counters.held_bytes += bytes;
}

/* A coordinator gets half of the time that is left, and must have the value before that is over. */
void core_progress_retry(const struct core *c, struct op *o)
{
    if (o->value_len > LONG_BYTES && may_extend(c, o) && o->began_ns != 0) {
        extend(o, c->now_ns + 3 * (c->now_ns - o->began_ns));
    }
}

/* The time counts from the start of the get, so further notices do not prolong it without end. */
void core_progress_write_back(const struct core *c, struct op *o, size_t bytes)
{
    const uint64_t first_deadline_ns =
        o->began_ns != 0 ? o->began_ns + timeout_of(o) : o->deadline_at_ns;

    if (may_extend(c, o)) {
        extend(o, first_deadline_ns + core_allowance_ns(c, bytes, timeout_of(o)));
    }
}

bool core_has_own_fences(const struct core *c)
{
    return !planted(c->plants, CORE_PLANT_TXN_NO_OWN_FENCE);
}

bool core_extends_timeouts(const struct core *c)
{
    return c->config.extends_timeouts;
}

void core_progress_follow(struct op *o)
{
    const struct core_rank *rank = o->inner->rank;

    if (rank != NULL && rank->deadline_at_ns > o->deadline_at_ns && o->naming != OP_REPEATS) {
        extend(o, rank->deadline_at_ns);
    }
}

void core_progress_heartbeat(const struct core *c, struct op *o)
{
    const bool is_of_proxy =
        o->inner != NULL && o->inner->rank != NULL && o->inner->rank->is_of_proxy;

    if (is_of_proxy) {
        o->inner->has_heard_heartbeats = true;
    }
    if ((may_extend(c, o) || is_of_proxy) && o->naming != OP_REPEATS) {
        extend(o, c->now_ns + timeout_of(o));
    }
}

static uint64_t later(uint64_t a_ns, uint64_t b_ns)
{
    return a_ns > b_ns ? a_ns : b_ns;
}

/* When a call of the operation last made progress (RPC-30). 0: none has made any. */
static uint64_t core_own_progress_ns(const struct core *c, const struct op *o)
{
    uint64_t at_ns = 0;

    for (uint32_t i = 0; i < CORE_CALLS_MAX; i++) {
        at_ns =
            later(at_ns, o->calls[i].live ? rpc_call_progress_ns(c->rpc, &o->calls[i].call) : 0);
    }
    for (uint32_t i = 0; o->look != NULL && i < o->look->calls_n; i++) {
        const struct look_call *call = &o->look->calls[i];

        at_ns = later(at_ns, call->live ? rpc_call_progress_ns(c->rpc, &call->call) : 0);
    }
    return at_ns;
}

uint64_t core_progress_alarm(const struct core *c, struct op *o)
{
    bool is_queued = o->state == OP_WAITING || (op_is_read(o) && o->cause == ERR_BUSY);
    uint64_t own_ns, any_ns;

    if (o->inner != NULL) {
        core_progress_follow(o);
    }
    if (!may_extend(c, o)) {
        return 0;
    }
    own_ns = core_own_progress_ns(c, o);
    any_ns = is_queued ? rpc_progress_ns(c->rpc) : own_ns;
    /* A repetition keeps the end of the first attempt, and is refused after it (ONCE-2). */
    if (any_ns != 0 && o->naming != OP_REPEATS) {
        extend(o, any_ns + timeout_of(o));
    }
    /* Asking another node would send the value a second time. */
    if (own_ns == 0) {
        return 0;
    }
    return own_ns + (op_is_read(o) ? core_share_ns(c, o) : core_pace_ns(c, o) / 8 * 5);
}
