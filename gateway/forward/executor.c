// SPDX-License-Identifier: Apache-2.0
/*
 * An executor runs each sequence of forwarded steps in a remote session of its own, which has no
 * connection. The engine batches its steps like all others. FWD-11 says when it returns them.
 */
#include "common/arithmetic.h"
#include "common/reached.h"
#include "gateway/engine/contention.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/group.h"
#include "gateway/forward/internal.h"

enum { INCOMING_MAX = 1024, STALLED_MS = 2000, FORGET_MS = 70000, TRAVEL_MS_MAX = 2000 };

enum {
    LEDGERS_MAX = 4096, /* of one tunnel */
    LATE_MS_MIN = 75,   /* No client is taken to have given up sooner (GW-58). */
};

/* The tunnel belongs to the pool as it was when the tunnel was opened. */
static bool is_welcome(const struct incoming *in)
{
    return in->member_id == in->tunnel.forwarding->pool.self.id;
}

/* ---- ledgers ---- */

/* NULL: the sender has not announced it, or has ended it. */
static struct sender_ledger *find_ledger(const struct incoming *in, uint32_t id)
{
    struct sender_ledger *l = LIST_FIRST(&in->ledgers);

    while (l != NULL && (l->ledger.id != id || l->has_ended)) {
        l = LIST_NEXT(l, link);
    }
    return l;
}

static void release_ledger(struct sender_ledger *l)
{
    if (--l->references == 0) {
        l->tunnel->ledgers_n--;
        LIST_REMOVE(l, link);
        buffer_clear(&l->ledger.slots);
        memory_give(&l->tunnel->tunnel.memory, l, sizeof(*l));
    }
}

static bool take_ledger(struct incoming *in, struct reader *r)
{
    const struct access *rights = &in->tunnel.forwarding->pool.access;
    struct reply_ledger ledger = {.id = get_u32(r), .slots.memory = &in->tunnel.memory};
    const struct bytes key = get_field(r);
    struct sender_ledger *l;
    struct bytes secret;

    ledger.version.ts = get_u64(r);
    ledger.version.writer = get_u32(r);
    ledger.version.rmwc = get_u32(r);
    secret = get_bytes(r, sizeof(ledger.secret));
    if (!reader_done(r) || key.n > LEDGER_KEY_MAX || key_space_of(key) != KEY_SPACE_PAGES ||
        !owned_key_is_valid(key) || owned_key_number(key) != PAGE_SERIAL_LEASE ||
        (is_welcome(in) && access_lacks_key(rights, ACCESS_READ | ACCESS_WRITE, key) != 0) ||
        in->ledgers_n == LEDGERS_MAX || (l = memory_take(&in->tunnel.memory, sizeof(*l))) == NULL) {
        return false;
    }
    ledger.key_len = key.n;
    bytes_copy(ledger.lease_key, key);
    bytes_copy(ledger.secret, secret);
    *l = (struct sender_ledger){.tunnel = in, .references = 1};
    l->ledger = ledger;
    LIST_INSERT_HEAD(&in->ledgers, l, link);
    in->ledgers_n++;
    return true;
}

static bool take_slots(const struct incoming *in, struct reader *r)
{
    struct sender_ledger *l = find_ledger(in, get_u32(r));

    while (l != NULL && r->rest.n >= sizeof(uint32_t)) {
        if (ledger_slots_n(&l->ledger) == LEDGER_SLOTS_MAX ||
            !ledger_add_slot(&l->ledger, get_u32(r))) {
            return false;
        }
    }
    return l != NULL && reader_done(r);
}

static bool take_ledger_end(const struct incoming *in, struct reader *r)
{
    struct sender_ledger *l = find_ledger(in, get_u32(r));

    if (l == NULL || !reader_done(r)) {
        return false;
    }
    l->has_ended = true;
    release_ledger(l);
    return true;
}

/* ---- remote sessions ---- */

void executor_wake(struct session *s)
{
    TAILQ_INSERT_TAIL(&s->user->forwarding->woken_remotes, s, woken_link);
    s->engine->are_batches_due = true;
}

static void dismiss(struct remote *rs)
{
    rs->session.is_leaving = true;
    session_wake(&rs->session);
}

/* NULL: there is none. */
static struct remote *find_remote(const struct incoming *in, uint32_t id)
{
    struct remote *rs = LIST_FIRST(&in->remotes);

    while (rs != NULL && rs->id != id) {
        rs = LIST_NEXT(rs, link);
    }
    return rs;
}

/* NULL: out of memory. */
static struct remote *new_remote(struct sender_ledger *l, uint32_t id, bool continues)
{
    struct incoming *in = l->tunnel;
    struct forwarding *f = in->tunnel.forwarding;
    struct remote *rs = memory_take(&f->engine->memory, sizeof(*rs));

    if (rs == NULL) {
        return NULL;
    }
    session_init_remote(&rs->session, f->engine, f->user, in->tunnel.id);
    if (!planted(f->engine->plants, GATEWAY_PLANT_CLOCK_OF_EXECUTOR)) {
        rs->session.clock_offset_ms = in->clock_offset_ms;
    }
    rs->tunnel = in;
    rs->ledger = l;
    l->references++;
    rs->id = id;
    rs->left = 0;
    rs->has_long_reply = false;
    /* GW-4: steps must not run if those before them may have been returned. */
    rs->returns_steps = !is_welcome(in) || (continues && id <= in->spoiled_id);
    rs->route = rs->returns_steps ? ROUTE_ANY : ROUTE_LOCAL;
    LIST_INSERT_HEAD(&in->remotes, rs, link);
    return rs;
}

void executor_send_unstored(const struct call *c)
{
    struct incoming *in = remote_of(c)->tunnel;
    const size_t at = tunnel_begin_record(&in->tunnel, RECORD_RESULTS);

    results_encode_reply(&in->tunnel.log, c);
    tunnel_end_record(&in->tunnel, at);
    in->unstored_ends[remote_of(c)->id % SEQUENCE_BUCKETS] = tunnel_written(&in->tunnel);
}

/* FWD-17: if the sender lost that result, it would run its step again, behind this one. */
static bool follows_unstored_result(const struct call *c)
{
    const struct incoming *in = remote_of(c)->tunnel;

    return c->writes && c->position > 0 &&
           in->unstored_ends[remote_of(c)->id % SEQUENCE_BUCKETS] > in->tunnel.acknowledged &&
           !planted(c->session->engine->plants, GATEWAY_PLANT_WRITE_PASSES_READ);
}

/* FWD-11: it was the executor when the step arrived, and would now compete with its successor. */
static bool has_lost_to_successor(const struct call *c)
{
    struct forwarding *f = remote_of(c)->tunnel->tunnel.forwarding;
    uint64_t executor;

    if (c->batch == NULL || !batch_has_met_conflict(c->batch)) {
        return false;
    }
    executor = tags_executor_of(f, c).id;
    return executor != 0 && executor != f->pool.self.id;
}

bool executor_may_evaluate(struct call *c)
{
    struct remote *rs = remote_of(c);

    if (!rs->session.is_leaving && (follows_unstored_result(c) || has_lost_to_successor(c))) {
        rs->route = ROUTE_ANY;
        dismiss(rs);
    }
    if (!is_welcome(rs->tunnel) || !pool_is_current(rs->tunnel->tunnel.forwarding)) {
        dismiss(rs);
    }
    if (!rs->session.is_leaving && !steps_have_scripts(c)) {
        rs->route = ROUTE_WITH_SCRIPTS;
        dismiss(rs);
    }
    return !rs->session.is_leaving;
}

/* The call is freed when its session is advanced, because the engine still uses it now. */
void executor_finish_step(struct call *c)
{
    struct remote *rs = remote_of(c);
    struct tunnel *t = &rs->tunnel->tunnel;

    if (c->position == UINT32_MAX) { /* A command of a MULTI was refused, and its EXEC will be. */
        return;
    }
    STAILQ_INSERT_TAIL(&rs->session.calls, c, link);
    rs->left--;
    if (!c->is_reported &&
        (c->is_skipped || (rs->session.memory.failed && c->failure != AVO_INDETERMINATE))) {
        rs->returns_steps = rs->session.is_leaving = true;
    } else if (!c->is_reported && !t->is_stopped) {
        executor_send_unstored(c);
    }
}

static void end_remote(struct remote *rs)
{
    struct tunnel *t = &rs->tunnel->tunnel;

    if (rs->returns_steps && !t->is_stopped) {
        const size_t at = tunnel_begin_record(t, RECORD_RETURN);

        append_u32(&t->log, rs->id);
        append_u8(&t->log, (uint8_t)rs->route);
        tunnel_end_record(t, at);
        t->forwarding->engine->counters.commands_returned++;
    }
    if ((rs->returns_steps || rs->session.doomed_up_to != 0) && rs->id > rs->tunnel->spoiled_id) {
        rs->tunnel->spoiled_id = rs->id;
    }
    if (rs->session.is_woken) {
        TAILQ_REMOVE(&t->forwarding->woken_remotes, &rs->session, woken_link);
    }
    LIST_REMOVE(rs, link);
    release_ledger(rs->ledger);
    session_fini_remote(&rs->session);
    memory_give(&t->forwarding->engine->memory, rs, sizeof(*rs));
}

void executor_advance_remotes(struct forwarding *f)
{
    struct session *s;

    while ((s = TAILQ_FIRST(&f->woken_remotes)) != NULL) {
        TAILQ_REMOVE(&f->woken_remotes, s, woken_link);
        s->is_woken = false;
        session_advance_remote(s);
        if (((struct remote *)s)->left == 0) {
            end_remote((struct remote *)s);
        }
    }
}

static void dismiss_all(struct incoming *in)
{
    struct remote *rs;

    LIST_FOREACH (rs, &in->remotes, link) {
        if (!rs->session.is_leaving) {
            rs->route = ROUTE_ANY;
            dismiss(rs);
        }
    }
}

void executor_give_up(struct incoming *in)
{
    if (!in->is_given_up) {
        in->is_given_up = true;
        tunnel_end_record(&in->tunnel, tunnel_begin_record(&in->tunnel, RECORD_GIVEN_UP));
        dismiss_all(in);
    }
}

/* ---- records of the sender ---- */

static void tell_moved(struct incoming *in)
{
    struct tunnel *t = &in->tunnel;

    if (t->forwarding->clock_ms >= in->tell_at_ms) {
        in->tell_at_ms = t->forwarding->clock_ms + forwarding_patience_ms(t->forwarding);
        tunnel_end_record(t, tunnel_begin_record(t, RECORD_MOVED));
    }
}

static bool is_for_other_executor(struct forwarding *f, const struct call *step)
{
    const uint64_t id = step == NULL ? 0 : tags_executor_of(f, step).id;

    return id != 0 && id != f->pool.self.id;
}

static bool take_steps(struct incoming *in, struct reader *r)
{
    struct forwarding *f = in->tunnel.forwarding;
    const uint32_t id = get_u32(r), first = get_u32(r);
    struct sender_ledger *l = find_ledger(in, get_u32(r));
    struct remote *rs = first == 0 ? NULL : find_remote(in, id);
    uint32_t left_before;
    bool is_well_formed;

    if (first > BATCH_STEPS_MAX || l == NULL ||
        (rs == NULL && (rs = new_remote(l, id, first > 0)) == NULL)) {
        return false;
    }
    /* FWD-11: they would be refused for reasons that do not hold at their own gateway. */
    rs->returns_steps |= !is_welcome(in) || f->user->copied.busy_n > 0 || in->is_given_up;
    left_before = rs->left;
    is_well_formed = steps_dispatch(rs, r, first);
    rs->session.is_leaving |= !is_well_formed;
    session_wake(&rs->session);
    f->engine->counters.commands_executed_for_others += rs->left - left_before;
    group_note_busy_key(f->engine);
    REACHED("forwarded command");
    if (is_welcome(in)) {
        pool_stay(f);
    }
    if (!is_welcome(in) || is_for_other_executor(f, TAILQ_FIRST(&rs->session.ready))) {
        tell_moved(in);
    }
    return is_well_formed;
}

/* FWD-14: steps that have lain in a stalled relay must not race the closing of their ledger,
 * because their clients may have given up. Clocks that drift apart only make the sender open a new
 * tunnel. */
static void check_travel_time(struct incoming *in, uint64_t age_ms)
{
    const struct forwarding *f = in->tunnel.forwarding;
    const int64_t travel_ms = (int64_t)(f->engine->now_ms - in->began_ms - age_ms);

    if (travel_ms < 0) {
        in->began_ms += (uint64_t)travel_ms;
    } else if ((uint64_t)travel_ms > greater(forwarding_patience_ms(f), LATE_MS_MIN) &&
               !planted(f->engine->plants, GATEWAY_PLANT_RUNS_LATE_STEPS)) {
        executor_give_up(in);
    }
}

/* FWD-10: the dates in a step are by its own gateway's clock. Each end measures its clock against
 * the cluster's date. So the time that the record has travelled does not matter, and two right
 * clocks have no offset. Until a node has told its date, the clocks are compared directly. */
static bool take_sender(struct incoming *in, struct reader *r)
{
    const struct forwarding *f = in->tunnel.forwarding;
    const uint64_t clocks_ms = get_u64(r) - (uint64_t)dates_now_ms(f->engine);
    const uint64_t dates_ms = get_u64(r) - (uint64_t)dates_cluster_ms(f->engine, f->user);
    /* A stall can hold the record up for any time, which only makes the sender's date earlier. */
    const bool have_one_date = (int64_t)dates_ms <= TRAVEL_MS_MAX &&
                               (f->user->has_cluster_clock || (int64_t)dates_ms >= -TRAVEL_MS_MAX);

    in->clock_offset_ms = (int64_t)(have_one_date ? clocks_ms - dates_ms : clocks_ms);
    check_travel_time(in, get_u64(r));
    return reader_done(r);
}

static bool take_recall(struct incoming *in, struct reader *r)
{
    struct remote *rs = find_remote(in, get_u32(r));

    if (rs != NULL) {
        rs->session.wait_end = WAIT_TIMED_OUT;
        session_wake(&rs->session);
    }
    return reader_done(r);
}

static bool take_record(struct tunnel *t, enum record_kind kind, struct reader *body)
{
    struct incoming *in = (struct incoming *)t;

    switch (kind) {
    case RECORD_STEPS:
        return take_steps(in, body);
    case RECORD_RECALL:
        return take_recall(in, body);
    case RECORD_SENDER:
        return take_sender(in, body);
    case RECORD_LEDGER:
        return take_ledger(in, body);
    case RECORD_SLOTS:
        return take_slots(in, body);
    case RECORD_LEDGER_END:
        return take_ledger_end(in, body);
    case RECORD_RESULTS:
    case RECORD_COMMITTED:
    case RECORD_RETURN:
    case RECORD_MOVED:
    case RECORD_GIVEN_UP:
        break;
    }
    return false;
}

/* ---- tunnels ---- */

void executor_accept(struct forwarding *f, uint64_t id, uint32_t place)
{
    struct incoming *in =
        f->incoming_n < INCOMING_MAX ? memory_take(&f->engine->memory, sizeof(*in)) : NULL;

    if (in != NULL) {
        *in = (struct incoming){.member_id = f->pool.self.id,
                                .used_ms = f->engine->now_ms,
                                .began_ms = f->engine->now_ms};
        tunnel_init(&in->tunnel, f, id, place);
        contention_forget_rivals(f->engine);
        in->tunnel.is_incoming = in->tunnel.owes_heartbeat = true; /* FWD-5 */
        tunnel_wake(&in->tunnel);
        f->incoming_n++;
    }
}

void executor_free(struct incoming *in)
{
    struct forwarding *f = in->tunnel.forwarding;

    CHECK(LIST_EMPTY(&in->remotes));
    while (!LIST_EMPTY(&in->ledgers)) {
        release_ledger(LIST_FIRST(&in->ledgers));
    }
    tunnel_fini(&in->tunnel);
    memory_give(&f->engine->memory, in, sizeof(*in));
    f->incoming_n--;
}

bool executor_serve(struct incoming *in)
{
    struct tunnel *t = &in->tunnel;
    const struct forwarding *f = t->forwarding;
    bool is_silent;

    if (!t->is_stopped && buffer_length(&t->input) > 0) {
        in->used_ms = f->engine->now_ms;
        tunnel_read(t, take_record);
    }
    /* FWD-8. A silent sender may only be paused. It keeps its tunnel for a while, so that it finds
     * its steps returned and does not report this executor. */
    is_silent = f->clock_ms - t->heard_ms > forwarding_patience_ms(f);
    if (t->is_refused || t->memory.failed ||
        (t->acknowledged < tunnel_written(t) && f->clock_ms - t->progress_ms > STALLED_MS)) {
        tunnel_stop(t);
    }
    if (t->is_stopped || is_silent || !is_welcome(in)) {
        dismiss_all(in);
    }
    if (t->is_stopped) {
        buffer_clear(&t->input);
    }
    if (!LIST_EMPTY(&in->remotes)) {
        in->used_ms = f->engine->now_ms;
        return true;
    }
    return f->engine->now_ms - in->used_ms < FORGET_MS && !t->memory.failed;
}
