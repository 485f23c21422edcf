// SPDX-License-Identifier: Apache-2.0
#include "client/core/core_internal.h"
#include "client/core/core_progress.h"
#include "common/arithmetic.h"
#include "common/check.h"

static const uint64_t MS = UINT64_C(1000000);

/* Cookie: generation << 32 | call << 24 | operation. */
_Static_assert(CORE_IN_FLIGHT_MAX <= 1 << 24 && CORE_CALLS_MAX <= 256, "fits a cookie");

static uint64_t cookie_of(const struct op *o, uint32_t call)
{
    return (uint64_t)o->generation << 32 | (uint64_t)call << 24 | o->index;
}

static uint32_t bit(uint32_t place)
{
    return UINT32_C(1) << place;
}

static uint32_t live_places(const struct op *o)
{
    uint32_t live = 0;

    for (uint32_t i = 0; i < CORE_CALLS_MAX; i++) {
        live |= o->calls[i].live ? bit(o->calls[i].place) : 0;
    }
    return live;
}

/* Whether core_choose would find one. */
static bool has_choice(const struct core *c, const struct op *o, uint32_t avoid)
{
    uint32_t left = c->map.at[o->group] & ~avoid;

    while (left != 0 && !core_session(c, (uint32_t)__builtin_ctz(left), o->shard)->up) {
        left &= left - 1;
    }
    return left != 0;
}

/* CLI-5: what the coordinator may spend. It answers a little before we stop listening, so that a
 * write's "nothing was done" can still be told from "unknown"; and while another coordinator could
 * be asked, one that finds no majority must say so in time for that. */
static uint32_t timeout_for(const struct core *c, const struct op *o, uint32_t place)
{
    uint64_t left_ms = o->deadline_at_ns > c->now_ns ? (o->deadline_at_ns - c->now_ns) / MS : 0;
    uint64_t margin_ms = left_ms / 8 < 250 ? left_ms / 8 : 250;
    uint64_t ms = left_ms - margin_ms;

    if (!op_is_read(o) && has_choice(c, o, o->tried | bit(place))) {
        ms = left_ms / 2;
    }
    return ms == 0 ? 1 : ms > CLIENT_TIMEOUT_MS_MAX ? CLIENT_TIMEOUT_MS_MAX : (uint32_t)ms;
}

/* FULL: no slot now. BUSY: no lane. CLOSED: the session is gone. CONFLICT: a link is not at its
 * home. */
static enum err start_call(struct core *c, struct op *o, uint32_t place, struct session *s)
{
    struct client_request m = {
        .op = o->op,
        .timeout_ms = timeout_for(c, o, place),
        .key = {.p = o->block, .n = o->key_len},
        .value = {.p = o->block + o->key_len, .n = o->value_len},
        .rmw = o->rmw,
        .expect_len = o->expect_len,
        .delta = o->delta,
        .terms = o->terms,
        .group = client_op_is_batch(o->op) ? o->group : 0,
        .needs_flush = o->needs_flush,
    };
    const bool is_extra = core_has_extra_slot(c, s, o);
    struct rpc_question q = {0};
    struct op_call *call = NULL;
    uint32_t i;

    if (o->inner != NULL && !core_link_choose_home(o, place)) {
        return ERR_CONFLICT;
    }
    if (!is_extra && s->in_rpc + s->reserved >= s->limit) {
        return ERR_FULL;
    }
    for (i = 0; i < CORE_CALLS_MAX && call == NULL; i++) {
        call = o->calls[i].live ? NULL : &o->calls[i];
    }
    if (call == NULL) {
        return ERR_FULL;
    }
    if (o->naming != OP_UNNAMED && !core_name_request(c, o, &m)) {
        return ERR_BUSY;
    }
    if (m.op == CLIENT_GET) { /* KND-2: a get is judged here, by core_take. */
        m.terms.flags &= (uint8_t)~CLIENT_ANY_KIND;
    }
    if (c->cache.bytes != 0) {
        core_cache_patch(c, o, &m);
    }
    q.key = m.key;
    q.value = m.value;
    q.head_len = (uint8_t)client_request_encode_head(&m, q.head);
    q.cookie = cookie_of(o, i - 1);
    TRY(rpc_call(c->rpc, c->now_ns, s->index, &q, &call->call));
    call->place = (uint8_t)place;
    call->sent_before = c->sent;
    call->began_ns = core_speed_clock(c);
    call->live = true;
    call->has_extra_slot = is_extra;
    o->calls_n++;
    o->tried |= bit(place);
    o->state = OP_CALLED;
    s->in_rpc++;
    s->limit += is_extra;
    s->called_at = c->speed.called_at = c->sent + 1;
    if (c->is_durable || c->has_probed_disk) {
        core_stall_watch(c);
    }
    return OK;
}

static void set_alarm(struct core *c, struct op *o, uint64_t at_ns)
{
    alarms_set(&c->alarms, o, at_ns < o->deadline_at_ns ? at_ns : o->deadline_at_ns);
}

void core_free_block(struct core *c, struct op *o)
{
    if (o->block != o->key_inline) {
        c->counters.held_bytes -= o->block == NULL ? 0 : (size_t)o->key_len + o->value_len;
        heap_free(c->config.heap, o->block, (size_t)o->key_len + o->value_len);
        heap_free(c->config.heap, o->patch.p, o->patch.n);
        o->patch.p = NULL;
    }
    o->block = NULL;
}

void core_cancel_calls(struct core *c, struct op *o)
{
    for (uint32_t i = 0; i < CORE_CALLS_MAX && o->calls_n > 0; i++) {
        if (o->calls[i].live) {
            rpc_cancel(c->rpc, &o->calls[i].call);
            core_drop_call(c, o, &o->calls[i]);
            core_pump(c, &c->sessions[o->calls[i].call.session & INDEX_SLOT_MASK]);
        }
    }
}

static struct op_list *done_list(struct core *c, const struct op *o)
{
    if (o->inner == NULL) {
        return client_op_is_batch(o->op) ? &c->done_batches : &c->done;
    }
    o->inner->was_repeated = o->cause != OK || (o->tried & (o->tried - 1)) != 0;
    return o->is_help || o->inner->is_of_watch ? &c->done_helps : &c->done_inner;
}

static void finish(struct core *c, struct op *o, enum err status, enum err cause)
{
    if (o->naming != OP_UNNAMED) {
        status = core_name_end(c, o, status);
    }
    if (o->has_proof || o->is_settling) {
        core_settle_end(c, o, status);
    }
    if (o->look != NULL) {
        core_look_leave(c, o);
    }
    CHECK(o->state != OP_GATHERED || o->in == NULL); /* It ends by core_look_scatter. */
    op_list_remove(o);
    if (o->alarm != 0) {
        alarms_clear(&c->alarms, o);
    }
    core_free_block(c, o);
    op_list_push(done_list(c, o), o);
    o->state = OP_DONE;
    o->status = status;
    o->cause = cause;
    c->counters.completed++;
    if (status != OK) {
        c->counters.indeterminate += status == ERR_INDETERMINATE;
        c->counters.unavailable += status == ERR_UNAVAILABLE;
    }
}

static NOINLINE void finish_with_calls(struct core *c, struct op *o, enum err status,
                                       enum err cause)
{
    uint32_t freed[CORE_CALLS_MAX];
    uint32_t freed_n = 0;

    for (uint32_t i = 0; i < CORE_CALLS_MAX; i++) {
        if (o->calls[i].live) {
            rpc_cancel(c->rpc, &o->calls[i].call);
            core_drop_call(c, o, &o->calls[i]);
            freed[freed_n++] = o->calls[i].call.session & INDEX_SLOT_MASK;
        }
    }
    finish(c, o, status, cause);
    for (uint32_t i = 0; i < freed_n; i++) {
        core_pump(c, &c->sessions[freed[i]]);
    }
}

void core_finish(struct core *c, struct op *o, enum err status, enum err cause)
{
    (o->calls_n == 0 ? finish : finish_with_calls)(c, o, status, cause);
}

/* CLI-10: what it is when time is up and nothing of it is under way. */
NOINLINE void core_expire(struct core *c, struct op *o)
{
    enum err cause = o->cause == OK ? ERR_TIMEOUT : o->cause;

    for (uint32_t i = 0; i < CORE_CALLS_MAX && !op_is_read(o) && o->naming != OP_ASKS_CLOCK; i++) {
        if (o->calls[i].live && o->calls[i].sent_before != c->sent) {
            core_finish(c, o, ERR_INDETERMINATE, ERR_TIMEOUT);
            return;
        }
    }
    /* The last attempt had hardly any time, so its failure says nothing about the replicas. */
    if (o->met_ticket != 0 && c->now_ns - o->met_last_ns < o->share_ns) {
        cause = ERR_INTENT;
    }
    if (op_is_read(o) && c->rpc_counters->no_memory != o->no_memory_before) {
        core_finish(c, o, ERR_FULL,
                    cause); /* there were answers, but no room to put them together */
        return;
    }
    core_finish(c, o, o->cause == ERR_INTEGRITY ? ERR_INTEGRITY : ERR_UNAVAILABLE, cause);
}

/* CLI-8: 1 ms at first, doubling up to 64 ms, half of it drawn. */
static NOINLINE void pause_op(struct core *c, struct op *o)
{
    uint64_t full = MS << (o->attempts < 6 ? o->attempts : 6);

    if (op_is_read(o) && o->attempts > 6 && core_is_paced(c, o) && prng_chance(&c->prng, 1, 3)) {
        full = MS; /* Commits leave a key to a read that has failed only briefly (STG-31). */
    }
    if (o->attempts < UINT8_MAX) {
        o->attempts++;
    }
    o->state = OP_PAUSED;
    c->counters.retries++;
    set_alarm(c, o, c->now_ns + full / 2 + prng_below(&c->prng, full / 2 + 1));
}

static void wait_in(struct core *c, struct op *o, struct op_list *l, enum op_state state)
{
    o->state = state;
    op_list_push(l, o);
    set_alarm(c, o, o->deadline_at_ns);
}

/* A coordinator has half of the time that is left, if another can be asked (CLI-5). */
static uint64_t overdue_at(const struct core *c, const struct op *o)
{
    enum { COARSE_NS = 1 << 24 };
    uint64_t at_ns, left_ns;

    if (o->naming == OP_UNNAMED || c->now_ns + MS >= o->deadline_at_ns) {
        return o->deadline_at_ns;
    }
    if (core_spreads_withdrawal(c, o)) {
        return c->now_ns + CORE_WITHDRAWAL_NS;
    }
    left_ns = core_is_paced(c, o) ? CORE_PACE_NS : o->deadline_at_ns - c->now_ns;
    at_ns = c->now_ns + left_ns / 8 * 5;
    /* Equal times need no sorting among the alarms. */
    return at_ns - c->now_ns > UINT64_C(32) * COARSE_NS ? at_ns - at_ns % COARSE_NS : at_ns;
}

/* What start_call said, other than FULL. */
static void started(struct core *c, struct op *o, struct session *s, enum err err)
{
    if (err == OK) {
        set_alarm(c, o,
                  op_is_read(o) || o->naming == OP_ASKS_CLOCK ? c->now_ns + core_share_ns(c, o)
                                                              : overdue_at(c, o));
        return;
    }
    if (err == ERR_BUSY) {
        o->cause = ERR_FULL;
        core_lane_await(c, o);
        return;
    }
    if (err == ERR_TOO_BIG || err == ERR_CONFLICT) {
        core_finish(c, o, err, OK);
        return;
    }
    if (err == ERR_CLOSED) {
        /* rpc says so in an event that is not drained yet; until then nobody chooses it. */
        s->up = false;
        c->lost |= bit((uint32_t)(s - c->sessions) / SHARDS_MAX);
    }
    o->cause = err;
    pause_op(c, o);
}

static bool is_bulk(const struct op *o)
{
    return o->inner != NULL && o->inner->rank != NULL && o->inner->rank->is_large;
}

/* TXN-21: an operation takes turns with the waiting steps of large transactions. */
static NOINLINE void overtake_bulk(struct op *o)
{
    enum { PLACES_MAX = 64 };
    struct op *next = o->in->head->next;

    for (unsigned i = 0; i < PLACES_MAX && next != NULL && !is_bulk(o); i++, next = next->next) {
        if (is_bulk(next) && is_bulk(next->prev)) {
            op_list_remove(o);
            op_list_insert_before(next, o);
            return;
        }
    }
}

/* Tries to hand the operation to the session; it waits in its queue when there is no slot. */
static void enter(struct core *c, struct op *o, uint32_t place, struct session *s)
{
    enum err err =
        core_has_room(s) || core_has_extra_slot(c, s, o) ? start_call(c, o, place, s) : ERR_FULL;

    if (err == ERR_FULL) {
        wait_in(c, o, &s->waiting, OP_WAITING);
        if (is_bulk(s->waiting.head)) {
            overtake_bulk(o);
        }
    } else {
        started(c, o, s, err);
    }
}

/* CLI-10: a write that is known to have done nothing so far is not gambled away in an attempt whose
 * answer could hardly come in time. */
static bool too_late(const struct core *c, const struct op *o)
{
    return !op_is_read(o) && o->cause != OK && o->naming != OP_REPEATS &&
           o->deadline_at_ns - c->now_ns < o->share_ns * CORE_CALLS_MAX / 16;
}

static NOINLINE void dispatch_elsewhere(struct core *c, struct op *o)
{
    enum { BUSY_PAUSES = 12 }; /* about a third of a second (CLI-8) */
    const bool is_briefly_busy = o->cause == ERR_BUSY && o->attempts < BUSY_PAUSES;
    const bool is_bound = core_is_bound(o);
    uint32_t silent = is_bound ? 0 : c->silence.avoided; /* CLI-43 */
    uint32_t place;

    if (!is_bound && silent == 0 && o->attempts < BUSY_PAUSES) {
        silent = core_stalled(c); /* CLI-45 */
    }
    /* A coordinator that has only said "not yet" is still better than a slow or far one. But one
     * that has lost its vote says so for good. */
    if ((o->cause == OK || is_briefly_busy || o->cause == ERR_INTENT) &&
        (c->speed.near[o->group].majority & ~(o->tried | c->speed.outliers.ejected)) == 0) {
        o->tried = 0;
    }
    if (!core_choose(c, o, o->shard, o->tried | silent, &place)) {
        o->tried = 0; /* everybody was asked: a new round */
        if (!core_choose(c, o, o->shard, silent, &place) &&
            !core_choose(c, o, o->shard, 0, &place)) {
            wait_in(c, o, &c->parked, OP_PARKED);
            return;
        }
    }
    enter(c, o, place, core_session(c, place, o->shard));
}

bool core_can_start(struct core *c, const struct op *o)
{
    const struct session *s = core_session(c, o->start, o->shard);
    /* CLI-43: the ejection of a silent replica can end before its silence does. */
    const uint32_t passed_over = o->tried | c->speed.outliers.ejected | c->silence.avoided;

    return (c->map.at[o->group] & ~passed_over & bit(o->start)) != 0 && s->up && !s->leaving &&
           core_has_room(s);
}

void core_dispatch(struct core *c, struct op *o)
{
    CHECK(o->in == NULL && o->calls_n == 0);
    if (c->now_ns >= o->deadline_at_ns || too_late(c, o)) {
        core_expire(c, o);
    } else if (core_can_start(c, o)) {
        enter(c, o, o->start, core_session(c, o->start, o->shard));
    } else {
        dispatch_elsewhere(c, o);
    }
}

/* A write has one call at a time, so it leaves the coordinator that does not answer. */
static void move_write(struct core *c, struct op *o)
{
    struct op_call *call = &o->calls[0];
    struct session *s = core_session(c, call->place, o->shard);

    /* A coordinator that had no room for a new lane may well take a repetition (ONCE-17), and one
     * that was still starting may tell the time by now. */
    if ((o->naming == OP_REPEATS || o->naming == OP_ASKS_CLOCK || o->cause == ERR_FULL ||
         core_is_paced(c, o)) &&
        !core_spreads_withdrawal(c, o)) {
        o->tried = bit(call->place);
    }
    /* The transaction of a step can make another attempt, with or without a name (TXN-2). */
    if ((o->naming == OP_UNNAMED && o->rmw != CLIENT_RMW_TXN) || !core_has_other(c, o)) {
        set_alarm(c, o, core_is_paced(c, o) ? c->now_ns + CORE_PACE_NS : o->deadline_at_ns);
        return;
    }
    if (s->up) {
        core_pace_note_write(c, core_speed_clock(c) - call->began_ns);
    }
    rpc_cancel(c->rpc, &call->call);
    core_drop_call(c, o, call);
    if (o->naming == OP_ASKS_CLOCK) {
        core_try_again(c, o, ERR_TIMEOUT, true);
    } else {
        core_unknown(c, o, ERR_TIMEOUT);
    }
    core_pump(c, s);
}

void core_hedge(struct core *c, struct op *o)
{
    uint32_t shard = o->shard;
    uint32_t place;

    CHECK(o->state == OP_CALLED);
    core_stall_suspect(c, o->shard, o->group);
    for (uint32_t i = 0; i < CORE_CALLS_MAX; i++) {
        if (o->calls[i].live) {
            core_speed_note_call(c, o, &o->calls[i], 0);
        }
    }
    if (!op_is_read(o)) {
        move_write(c, o);
        return;
    }
    set_alarm(c, o, c->now_ns + core_share_ns(c, o));
    if (!core_choose(c, o, shard, o->tried | live_places(o), &place) &&
        !core_choose(c, o, shard, live_places(o), &place)) {
        return;
    }
    if (core_has_room(core_session(c, place, shard)) &&
        start_call(c, o, place, core_session(c, place, shard)) == OK) {
        c->counters.hedges++;
    }
}

void core_alarm(struct core *c, struct op *o)
{
    uint64_t patient_until_ns = core_progress_alarm(c, o);

    if (c->now_ns >= o->deadline_at_ns) {
        core_expire(c, o);
        return;
    }
    switch (o->state) {
    case OP_PAUSED:
        op_list_remove(o);
        core_dispatch(c, o);
        return;
    case OP_NEEDS_LANE:
        core_lane_alarm(c, o);
        return;
    case OP_CALLED:
        patient_until_ns = greater(patient_until_ns, core_pace_moves_at_ns(c, o));
        if (c->now_ns < patient_until_ns) {
            set_alarm(c, o, patient_until_ns);
        } else {
            core_hedge(c, o);
        }
        return;
    case OP_WAITING:
    case OP_PARKED:
    case OP_GATHERED:
    case OP_LOOKED:
        set_alarm(c, o, o->deadline_at_ns);
        return;
    case OP_FREE:
    case OP_DONE:
    default:
        CHECK(o->alarm == 0); /* what has ended has no alarm */
        return;
    }
}

/* CLI-44: a gateway can repeat a write that has done nothing, but not one that arrives late. */
static bool is_too_late_to_send(const struct core *c, struct op *o)
{
    if (!c->silence.is_enabled || op_is_read(o) || o->naming == OP_REPEATS ||
        o->deadline_at_ns >= c->now_ns + o->share_ns / 2 ||
        planted(c->plants, CORE_PLANT_SENDS_LATE)) {
        return false;
    }
    (void)core_progress_alarm(c, o); /* Long values may have moved its deadline. */
    return o->deadline_at_ns < c->now_ns + o->share_ns / 2;
}

void core_drop_late_writes(struct core *c)
{
    enum { EVERY_MS = 50 };

    c->late_writes_at_ns = c->now_ns + EVERY_MS * MS;
    for (uint32_t i = 0; i < c->ops_n && c->silence.is_enabled; i++) {
        struct op *o = core_op_at(c, i);

        if (o->state == OP_CALLED && o->calls[0].live &&
            (o->calls[0].sent_before == c->sent || rpc_call_is_unsent(c->rpc, &o->calls[0].call)) &&
            is_too_late_to_send(c, o)) {
            core_finish(c, o, ERR_UNAVAILABLE, ERR_TIMEOUT);
        }
    }
}

bool core_call(struct core *c, struct op *o, struct session *s)
{
    enum err err;

    if (o->inner != NULL) {
        core_progress_follow(o);
    }
    if (is_too_late_to_send(c, o)) {
        core_expire(c, o);
        return true;
    }
    err = start_call(c, o, (uint32_t)(s - c->sessions) / SHARDS_MAX, s);
    if (err == ERR_FULL) {
        return false;
    }
    op_list_remove(o);
    started(c, o, s, err);
    return true;
}

void core_try_again(struct core *c, struct op *o, enum err cause, bool at_once)
{
    if (o->cause != ERR_INTEGRITY) {
        o->cause = cause;
    }
    if (o->calls_n > 0 && (!op_is_read(o) || (live_places(o) & ~c->silence.avoided) != 0)) {
        return;
    }
    core_cancel_calls(c, o); /* CLI-43: a read does not wait for a silent replica. */
    if (at_once) {
        c->counters.failed_over++;
        o->state = OP_WAITING;
        core_dispatch(c, o);
        return;
    }
    pause_op(c, o);
}

bool core_has_other(const struct core *c, const struct op *o)
{
    return has_choice(c, o, o->tried);
}
