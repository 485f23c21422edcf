// SPDX-License-Identifier: Apache-2.0
/* Admits a request on one key, and begins it: as the first attempt, or as a repetition. */
#include "trusted/abd/once/abd_once.h"
#include "trusted/wire/withdrawal.h"

/* Clients and replicas estimate the group's time, and may differ by so much. */
enum { ESTIMATES_DIFFER_MS = 3000 };

/* Whether this replica takes a request with that name now. TIMEOUT, FULL, UNAVAILABLE. */
static enum err admit(const struct abd *a, const struct client_request *r)
{
    bool is_first = r->name.claim == 0;
    uint64_t now_ms = abd_clock_now(a);
    /* A coordinator is given at least half of the time that is left (CLI-5). */
    uint64_t life_ms = is_first ? 2 * (uint64_t)r->timeout_ms + WRITE_GRACE_MS : WRITE_LIFE_MS_MAX;
    bool is_late = r->name.end_ms <= now_ms + (is_first ? r->timeout_ms : 0);

    if (!abd_clock_is_current(a)) {
        return abd_has_notes(a) ? ERR_UNAVAILABLE : ERR_FULL;
    }
    if (r->op == CLIENT_CLOCK) { /* GW-57: gateways learn from this that commands should wait. */
        return abd_is_quorum(a->quorum, a->up | a->self_bit) ? OK : ERR_UNAVAILABLE;
    }
    if ((is_late && !abd_has_plant(a, ABD_PLANT_NO_END)) ||
        r->name.end_ms > now_ms + life_ms + ESTIMATES_DIFFER_MS) {
        return ERR_TIMEOUT; /* ONCE-2 */
    }
    return r->op != CLIENT_MPUT || abd_quota_admits_batch(a, r) ? OK : ERR_FULL;
}

/* CLI-35: bit 0 says that every write is flushed, and the others how long a flush takes. */
static NOINLINE uint32_t describe_disk(const struct abd *a)
{
    uint64_t flush_us;

    if (a->disk == NULL) {
        return 0;
    }
    flush_us = lesser(a->disk->speed(a->disk_ctx).usual_ns / 1000, INT32_MAX);
    return (uint32_t)flush_us << 1 | a->disk->is_synchronous(a->disk_ctx);
}

static ALWAYS_INLINE bool answer_by_name(struct abd *a, const struct abd_in *in,
                                         struct abd_out *out)
{
    const struct client_request *r = in->request;
    enum err err = is_named(&r->name) || r->op == CLIENT_CLOCK ? admit(a, r) : OK;

    if (err == OK && r->op != CLIENT_CLOCK) {
        return false;
    }
    abd_reply_now(a, in->user, err, out);
    out->reply.response.tag =
        (struct tag){.ts = abd_clock_now(a), .writer = a->disk != NULL, .rmwc = describe_disk(a)};
    return true;
}

bool abd_answer_by_name(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    return answer_by_name(a, in, out);
}

static enum err request_fault(const struct abd *a, const struct client_request *r)
{
    if (r->key.n == 0 || r->key.n > KEY_MAX) {
        return ERR_USAGE;
    }
    if (r->rmw == CLIENT_RMW_TXN ? !txn_request_is_legal(r->key, r->value)
                                 : r->rmw != CLIENT_RMW_COMMIT && txn_is_record_key(r->key)) {
        return ERR_USAGE; /* TXN-11 */
    }
    if (r->op < CLIENT_GET || r->op > CLIENT_RMW) {
        return ERR_USAGE;
    }
    if (r->op == CLIENT_RMW && (!rmw_is_known(r->rmw) || r->expect_len > r->value.n)) {
        return ERR_USAGE;
    }
    if (r->op >= CLIENT_PUT && client_request_size(r) > a->config.value_max) {
        return ERR_TOO_BIG;
    }
    return OK;
}

static ALWAYS_INLINE enum err take_value(struct abd *a, struct abd_op *op,
                                         const struct client_request *r, struct abd_out *out)
{
    size_t head_len = (r->terms.ttl_ms | r->terms.kind) != 0 ? VALUE_HEAD_LEN : 0;

    if (head_len + r->value.n > VALUE_MAX) {
        return ERR_TOO_BIG;
    }
    TRY(abd_op_reserve(a, op, head_len + r->value.n, out));
    op->vote.value_len = (uint32_t)(head_len + r->value.n);
    if (head_len != 0) {
        op->vote.headed = true;
        value_head_encode(&(struct value_head){.watch = stopwatch_sent_at(r->terms.sent_date_ms),
                                               .ttl_ms = r->terms.ttl_ms,
                                               .kind = r->terms.kind},
                          op->value);
    }
    if (r->value.n != 0) {
        memcpy(op->value + head_len, r->value.p, r->value.n);
    }
    return OK;
}

static ALWAYS_INLINE enum err start(struct abd *a, struct abd_op *op,
                                    const struct client_request *r, struct abd_out *out)
{
    switch (r->op) {
    case CLIENT_GET:
        a->counters.gets++;
        op->needs_flush = r->needs_flush;
        op->wants_ttl = (r->terms.flags & CLIENT_RETURN_TTL) != 0;
        return abd_start_read(a, op, ABD_OP_GET, out);
    case CLIENT_PUT:
        a->counters.puts++;
        TRY(take_value(a, op, r, out));
        break;
    case CLIENT_DELETE:
        a->counters.deletes++;
        op->vote.tombstone = true;
        break;
    case CLIENT_RMW:
        if (r->rmw == CLIENT_RMW_COMMIT) {
            return abd_stage_start(a, op, r, out);
        }
        a->counters.rmws++;
        return abd_rmw_start(a, op, r, out);
    case CLIENT_SCAN:
    case CLIENT_MGET:
    case CLIENT_MPUT:
    case CLIENT_LOOK:
    case CLIENT_CLOCK:
    case CLIENT_VIEW:
    case CLIENT_WATCH:
    case CLIENT_CHANNEL:
    case CLIENT_TUNNEL:
    default:
        CHECK(false); /* request_fault */
    }
    abd_write_start(a, op, out);
    return OK;
}

enum err abd_start_request(struct abd *a, struct abd_op *op, const struct client_request *r,
                           struct abd_out *out)
{
    return r->has_no_space ? ERR_HOST_MEMORY : start(a, op, r, out);
}

static ALWAYS_INLINE enum err start_named(struct abd *a, struct abd_op *op, const struct abd_in *in,
                                          struct abd_out *out)
{
    const struct client_request *r = in->request;
    struct abd_note *note;
    enum err err;

    TRY(abd_quota_begin(a, in, &note));
    note->is_tended = true;
    op->name = r->name;
    if (r->name.claim != 0) {
        note->is_withdrawn |= client_request_is_withdrawal(r);
        return abd_repeat_start(a, op, r, out);
    }
    a->once.blank_note = note->name.claim == 0 && note->plan.kind == PLAN_NONE ? note : NULL;
    err = start(a, op, r, out);
    a->once.blank_note = NULL;
    return err;
}

/* Among many operations a long time is cut by up to 2 %: equal deadlines need no sorting. */
static uint64_t expiry_of(const struct abd *a, uint32_t ms)
{
    enum { MANY = 16, LONG_MS = 1000, COARSE_NS = 1 << 24 };
    uint64_t at_ns = a->now_ns + ms * UINT64_C(1000000);

    return a->timers_n >= MANY && ms >= LONG_MS ? at_ns - at_ns % COARSE_NS : at_ns;
}

void abd_on_request(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    const struct client_request *r = in->request;
    uint32_t ms = r->timeout_ms > CLIENT_TIMEOUT_MS_MAX ? CLIENT_TIMEOUT_MS_MAX : r->timeout_ms;
    struct abd_op *op = NULL;
    enum err err;

    if (client_request_is_withdrawal(r)) {
        abd_withdraw(a, r);
    }
    if (answer_by_name(a, in, out)) {
        return;
    }
    err = request_fault(a, r);
    if (err == OK) {
        err = abd_op_take(a, r->key, expiry_of(a, ms), out, &op);
    }
    if (err != OK) {
        abd_reply_now(a, in->user, err, out);
        return;
    }
    a->once.stages.connection = in->connection;
    op->user = in->user;
    op->kind = ABD_OP_GET;
    op->phase = ABD_PHASE_QUERY; /* taken, whatever comes */
    err = is_named(&r->name) ? start_named(a, op, in, out) : abd_start_request(a, op, r, out);
    if (err != OK) {
        abd_finish(a, op, err, out);
    }
}

/* Steps of transactions without a request id may be sent any number of times (TXN-20). */
static bool is_repeatable(const struct abd_op *op)
{
    return is_named(&op->name) || (op->rmw != NULL && op->rmw->request.rmw == CLIENT_RMW_TXN);
}

/* Whether the attempt cannot end while only the peers in `up` answer, although a repetition can. */
static bool is_stuck(const struct abd *a, const struct abd_op *op, uint8_t up)
{
    uint8_t silent = a->quorum.voters & (uint8_t)~(up | a->self_bit);

    if (op->phase == ABD_PHASE_FREE || abd_is_last_round(op) || !is_repeatable(op) || silent == 0 ||
        (op->round.outstanding & up) != 0 || !abd_is_quorum(a->quorum, up | a->self_bit)) {
        return false;
    }
    if (op->phase == ABD_PHASE_OFFER) {
        return (op->round.asked & silent) != 0;
    }
    if (op->phase == ABD_PHASE_ACCEPT && (op->round.failed & a->self_bit) != 0) {
        /* A commit has held the key here, so only the silent peer could give a vote. */
        return true;
    }
    return op->rmw != NULL && op->rmw->in_doubt &&
           (op->phase == ABD_PHASE_PREPARE || op->rmw->clean != 0);
}

static bool depends_on_late_peers(const struct abd *a, const struct abd_op *op)
{
    return (!is_named(&op->name) || op->name.claim == 0) &&
           is_stuck(a, op, a->up & (uint8_t)~op->round.outstanding);
}

void abd_attempt_leave_if_stuck(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    if (is_stuck(a, op, a->up)) {
        abd_finish(a, op, ERR_INDETERMINATE, out);
    } else if (op->round.alarm == ABD_ALARM_NONE && depends_on_late_peers(a, op) &&
               !abd_has_plant(a, ABD_PLANT_WAITS_FOR_SILENT)) {
        abd_round_set_alarm(a, &op->round, ABD_ALARM_STUCK,
                            abd_stuck_ns(a) + 2 * abd_pace_flush_ns(a));
    }
}

/* ONCE-21: a dead peer is reported only after a second, and all writes of the key wait in line. */
void abd_attempt_on_stuck_alarm(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    abd_round_clear_alarm(a, &op->round);
    if (depends_on_late_peers(a, op)) {
        abd_finish(a, op, ERR_INDETERMINATE, out);
    } else if (abd_is_last_round(op) && (op->vote.refused & a->self_bit) != 0) {
        (void)abd_on_refused(a, op, a->all, ERR_UNAVAILABLE, out);
    }
}
