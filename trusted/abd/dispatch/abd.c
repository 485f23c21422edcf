// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/dispatch/abd_dispatch.h"

#include "common/check.h"
#include "trusted/abd/abd_spans.h"

/* ---- peers ---- */

static NOINLINE void on_peer(struct abd *a, uint8_t peer, bool is_up, struct abd_out *out)
{
    if (is_up) {
        a->up |= abd_bit(peer);
        a->sweep_clear |= abd_bit(peer);
        a->reg.has_news = true;
        abd_sync_hurry(a);
        abd_clock_wake(a);
        abd_begin_sweep(a);
    } else {
        abd_peer_leaves(a, peer);
        abd_gc_restore(a, out);
    }
}

static void set_members(struct abd *a, const struct abd_members *m)
{
    CHECK(m->members_n >= 1 && m->members_n <= NODES_MAX && m->self < m->members_n);
    a->config.self = m->self;
    a->config.members_n = m->members_n;
    a->config.level = m->level;
    a->self_bit = abd_bit(m->self);
    a->all = (uint8_t)((1U << m->members_n) - 1);
    abd_pace_forget(a);
    abd_sync_forget(a);
    abd_collect_forget(a);
    abd_clock_forget(a);
    abd_direct_reconfigure(a);
    a->quorum.voters = m->voters == 0 ? a->all : m->voters;
    CHECK((a->quorum.voters & ~a->all) == 0 && m->epoch < UINT32_MAX);
    a->config.epoch = m->epoch;
    a->once.stages.allowed_ns = 0;
    a->rotor = a->rotor_next = (uint8_t)(a->rotor % m->members_n);
    a->quorum.need = abd_majority_of_voters(a);
}

/* MEM-8: what was counted among the former members is void. Tails end; the others begin their round
 * again, spread over steps like after ABD-16. */
static NOINLINE void on_reconfigure(struct abd *a, const struct abd_members *m, struct abd_out *out)
{
    set_members(a, m);
    abd_gc_reconfigure(a, out);
    abd_acceptor_reconfigure(a);
    a->up = a->sweep_clear = 0;
    for (uint16_t i = 0; i < a->used_n; i++) {
        struct abd_op *op = &a->ops[i];

        if (op->phase != ABD_PHASE_FREE) {
            CHECK(op->round.outstanding == 0);
            if (abd_round_is_tail(&op->round)) {
                abd_op_give(a, op);
            } else {
                abd_round_clear_alarm(a, &op->round);
                op->stale = true;
            }
        }
    }
    abd_batch_reconfigure(a);
    a->sweeping = true;
    a->sweep_at = 0;
}

static bool has_room(const struct abd *a, const struct abd_out *out)
{
    uint32_t peers_n = a->config.members_n - 1U;

    return !out->have_reply && !out->have_late_answer && out->calls_n + peers_n <= ABD_CALLS_MAX &&
           out->cancels_n + peers_n <= ABD_CANCELS_MAX;
}

static void sweep(struct abd *a, struct abd_out *out)
{
    uint32_t end = a->used_n + (uint32_t)BATCHES_MAX;

    for (int n = 0; n < ABD_SWEEP_STEP && a->sweep_at < end && has_room(a, out); n++) {
        uint32_t at = a->sweep_at++;
        struct abd_op *op = &a->ops[at < a->used_n ? at : 0];

        if (at >= a->used_n) {
            abd_batch_sweep(a, at - a->used_n, out);
        } else if (op->phase != ABD_PHASE_FREE && !abd_round_is_tail(&op->round)) {
            op->round.failed = (uint8_t)(op->round.failed & ~a->sweep_clear);
            if (op->stale) {
                abd_restart(a, op, out);
            } else if (op->stage != NULL) {
                abd_stage_pursue(a, op, out);
            } else {
                abd_pursue(a, op, out);
                abd_attempt_leave_if_stuck(a, op, out);
            }
        }
    }
    if (a->sweep_at >= end) {
        a->sweeping = false;
        a->sweep_clear = 0;
    }
}

/* ---- time ---- */

static uint64_t alarm_due(const struct abd *a, enum abd_alarm alarm)
{
    uint16_t head = a->alarms[alarm].head;

    return head == ABD_NONE ? ABD_NEVER : a->ops[head].round.due_at_ns;
}

/* Serves one operation whose time has come. False: none. */
static bool serve(struct abd *a, struct abd_out *out)
{
    if (a->timers_n > 0 && a->ops[a->timers[0]].expires_at_ns <= a->now_ns) {
        abd_expire(a, &a->ops[a->timers[0]], out);
        return true;
    }
    for (unsigned i = 0; i < ABD_ALARMS_N; i++) {
        if (alarm_due(a, (enum abd_alarm)i) <= a->now_ns) {
            struct abd_op *op = &a->ops[a->alarms[i].head];

            if (i == ABD_ALARM_TAIL) {
                abd_round_cancel(&op->round, out);
                abd_op_give(a, op);
            } else {
                abd_nudge(a, op, out);
            }
            return true;
        }
    }
    if (a->batch.n != 0 && abd_batch_serve(a, out)) {
        return true;
    }
    if (a->once.clock.due_ns <= a->now_ns) {
        abd_clock_serve(a, out);
        return true;
    }
    if (a->expiry.at_ns <= a->now_ns) {
        abd_reclaim_step(a, out);
        return true;
    }
    if (abd_sync_deadline(a) <= a->now_ns) {
        abd_sync_begin(a, out);
        abd_late_timers_step(a, out);
        return true;
    }
    if (abd_collect_deadline(a) <= a->now_ns) {
        abd_collect_begin(a, out);
        return true;
    }
    return false;
}

static NOINLINE void on_timer(struct abd *a, struct abd_out *out)
{
    while (has_room(a, out) && serve(a, out)) {
    }
    if (a->sweeping) {
        sweep(a, out);
    }
}

void abd_set_time(struct abd *a, uint64_t now_ns)
{
    CHECK(now_ns >= a->now_ns);
    a->now_ns = now_ns;
}

/* The earlier of `at` and what takes calls to find out. Every turn asks for the deadline. */
static NOINLINE uint64_t rare_deadline(const struct abd *a, uint64_t at)
{
    if (a->batch.n != 0) {
        uint64_t due = abd_batch_deadline(a);

        at = due < at ? due : at;
    }
    if (a->config.collect_ns != 0 && a->gc.collect.at_ns < at) {
        at = lesser(at, abd_collect_deadline(a));
    }
    return a->sweeping && a->now_ns < at ? a->now_ns : at;
}

uint64_t abd_deadline(const struct abd *a)
{
    uint64_t at = a->timers_n > 0 ? a->ops[a->timers[0]].expires_at_ns : ABD_NEVER;

    /* A replica that only answers others has nothing in flight, and so no alarm. */
    for (unsigned i = 0; a->flight.n != 0 && i < ABD_ALARMS_N; i++) {
        uint64_t due = alarm_due(a, (enum abd_alarm)i);

        at = due < at ? due : at;
    }
    if (abd_sync_deadline(a) < at) {
        at = a->batch.sync.at_ns;
    }
    at = a->once.clock.due_ns < at ? a->once.clock.due_ns : at;
    at = a->expiry.at_ns < at ? a->expiry.at_ns : at;
    if (a->batch.n != 0 || a->sweeping || (a->config.collect_ns != 0 && a->gc.collect.at_ns < at)) {
        return rare_deadline(a, at);
    }
    return at;
}

/* ---- life ---- */

enum err abd_init(const struct abd_config *c, struct abd **ret)
{
    struct abd *a;

    CHECK(c->members_n >= 1 && c->members_n <= NODES_MAX && c->self < c->members_n);
    CHECK(c->ops_max >= 1 && c->ops_max <= OPS_MAX && c->value_max <= VALUE_MAX);
    CHECK(c->incarnation != 0 && (c->sync_ns == 0 || c->sync_ns >= ABD_SYNC_MIN_NS) &&
          (c->collect_ns == 0 || c->collect_ns >= ABD_SYNC_MIN_NS));
    CHECK(c->limits == NULL || (c->limits->floors >= 1 && c->limits->floors <= ABD_FLOORS));
    a = heap_zalloc(c->heap, sizeof(*a));
    if (a == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    a->heap = c->heap;
    a->store = c->store;
    a->config = *c;
    a->limits = c->limits == NULL ? ABD_LIMITS : *c->limits;
    a->config.notes_bytes = lesser(c->notes_bytes, a->limits.notes_bytes);
    a->generation = c->past.generation;
    a->greatest_ts = c->past.ts;
    a->prng = (struct prng){.state = c->seed};
    a->rotor = (uint8_t)prng_below(&a->prng, c->members_n);
    set_members(a, &(struct abd_members){c->self, c->members_n, c->voters, c->epoch, c->level});
    abd_stages_init(a);
    abd_clock_init(a);
    abd_pace_init(a);
    abd_sync_init(a);
    abd_collect_init(a);
    abd_reclaim_init(a);
    if (abd_pool_init(a) != OK) {
        abd_fini(a);
        return ERR_ENCLAVE_MEMORY;
    }
    *ret = a;
    return OK;
}

void abd_fini(struct abd *a)
{
    if (a != NULL) {
        abd_spans_close(a);
        abd_batch_fini(a);
        abd_pool_fini(a);
        abd_rmw_fini(a);
        abd_gc_fini(a);
        abd_reclaim_fini(a);
        notes_fini(&a->once.notes);
        abd_quota_review(a);
        heap_free(a->heap, a, sizeof(*a));
    }
}

const struct abd_counters *abd_counters(const struct abd *a)
{
    return &a->counters;
}

uint8_t abd_majority(const struct abd *a)
{
    return a->quorum.need;
}

struct abd_past abd_past(const struct abd *a)
{
    return (struct abd_past){a->greatest_ts, a->generation};
}

/* ---- the door ---- */

/* Such an event makes nothing due at once, which saves looking for what is. */
static bool is_of_one_key(const struct abd_in *in)
{
    switch (in->kind) {
    case ABD_IN_ASK:
        return !peer_ask_is_batch(in->ask->kind);
    case ABD_IN_ANSWER:
        return (in->cookie & ABD_COOKIE_BATCH) == 0;
    case ABD_IN_REQUEST:
        return !client_op_is_batch(in->request->op);
    case ABD_IN_PEER_UP:
    case ABD_IN_PEER_DOWN:
    case ABD_IN_CALL_FAILED:
    case ABD_IN_RECONFIGURE:
    case ABD_IN_TIMER:
    default:
        return false;
    }
}

static NOINLINE void step_any(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    if (a->limbo != NULL) {
        heap_free(a->heap, a->limbo, a->limbo_n);
        a->limbo = NULL;
    }
    switch (in->kind) {
    case ABD_IN_REQUEST:
        if (is_of_one_key(in)) {
            abd_on_request(a, in, out);
        } else if (!abd_answer_by_name(a, in, out)) {
            abd_batch_on_request(a, in, out);
        }
        break;
    case ABD_IN_ASK:
        abd_on_ask(a, in, out);
        break;
    case ABD_IN_ANSWER:
    case ABD_IN_CALL_FAILED:
        abd_on_call_ended(a, in, out);
        break;
    case ABD_IN_PEER_UP:
        on_peer(a, in->peer, true, out);
        break;
    case ABD_IN_PEER_DOWN:
        on_peer(a, in->peer, false, out);
        break;
    case ABD_IN_TIMER:
        on_timer(a, out);
        break;
    case ABD_IN_RECONFIGURE:
        on_reconfigure(a, in->members, out);
        break;
    }
    out->again = !is_of_one_key(in) && abd_deadline(a) <= a->now_ns;
}

/* The frequent events need nothing before or after them, so this only jumps to their handlers. */
void abd_step(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    CHECK(in->now_ns >= a->now_ns);
    a->now_ns = in->now_ns;
    a->takes_lazy = in->takes_lazy;
    abd_out_clear(out);
    if (in->kind == ABD_IN_REQUEST) {
        (a->limbo == NULL && is_of_one_key(in) ? abd_on_request : step_any)(a, in, out);
        return;
    }
    CHECK((in->peer < a->config.members_n && in->peer != a->config.self) ||
          in->kind == ABD_IN_TIMER || in->kind == ABD_IN_RECONFIGURE);
    if (a->limbo != NULL || !is_of_one_key(in)) {
        step_any(a, in, out);
    } else if (in->kind == ABD_IN_ASK) {
        abd_on_ask(a, in, out);
    } else {
        abd_on_call_ended(a, in, out);
    }
}
