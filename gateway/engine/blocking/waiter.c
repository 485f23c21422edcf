// SPDX-License-Identifier: Apache-2.0
/* A blocking command from the attempt that finds nothing to its reply. */
#include "gateway/engine/blocking/waiter.h"

#include "common/arithmetic.h"
#include "gateway/engine/contention.h"
#include "gateway/engine/leftovers.h"

enum { RETRY_MS = 100, WAKES_MAX = 512 };
/* FWD-11. The longest stay is in units of the engine's lease_ms, and ends well before the lease of
 * the waiter's ledger does (FWD-15). */
enum { REMOTE_IDLE_MS = 1000, REMOTE_STAY_LEASES = 3 };

static struct engine *engine_of(const struct waiter *w)
{
    return w->call->session->engine;
}

static size_t size_for(size_t entries_n)
{
    return sizeof(struct waiter) + entries_n * sizeof(struct queue_entry);
}

/* ---- keys ---- */

static bool takes_first_key(const struct call *c)
{
    return c->command->keys == KEYS_BUT_LAST || c->command->keys == KEYS_COUNTED;
}

void waiter_use_keys(struct waiter *w, size_t n)
{
    step_use_keys(w->call, takes_first_key(w->call) ? n : step_keys_named(w->call));
}

static struct key_use key_at(const struct call *c, size_t i)
{
    const struct bytes key = c->uses[i].key;

    return (struct key_use){.key = key, .hash = siphash(c->session->engine->secret, key)};
}

/* One key takes a conditional write, and several a transaction. So the first attempt reads only the
 * first key if that has just had elements to spare, or if others already watch the rest. */
static void blocking_choose_keys(struct call *c)
{
    struct session *s = c->session;
    struct key_use second;

    if (call_may_block(c) && !s->is_remote) {
        s->wait_began_ms = s->engine->now_ms;
        s->wait_end = WAIT_GOES_ON;
    }
    if (c->keys.n < 2 || !call_may_block(c) || !takes_first_key(c)) {
        return;
    }
    second = key_at(c, 1);
    if (c->session->has_busy_queue || queue_next(c->session->engine, &second, NULL) != NULL) {
        step_use_keys(c, 1);
    }
}

/* ---- time ---- */

static void set_alarm(struct waiter *w, uint64_t ms)
{
    struct alarms *alarms = &engine_of(w)->blocking->alarms;
    struct waiter *before;

    if (ms == w->alarm_ms) {
        return;
    }
    if (w->alarm_ms != 0) {
        TAILQ_REMOVE(alarms, w, alarm_link);
    }
    w->alarm_ms = ms;
    if (ms == 0) {
        return;
    }
    /* Most clients of a gateway use the same timeout, and go to the end at once. */
    before = TAILQ_EMPTY(alarms) || TAILQ_FIRST(alarms)->alarm_ms > ms ? NULL
                                                                       : TAILQ_LAST(alarms, alarms);
    while (before != NULL && before->alarm_ms > ms) {
        before = TAILQ_PREV(before, alarms, alarm_link);
    }
    if (before == NULL) {
        TAILQ_INSERT_HEAD(alarms, w, alarm_link);
    } else {
        TAILQ_INSERT_AFTER(alarms, before, w, alarm_link);
    }
    engine_wake_at(engine_of(w), ms);
}

static uint64_t last_served_ms(const struct waiter *w)
{
    uint64_t ms = 0;

    for (size_t i = 0; i < w->entries_n; i++) {
        ms = w->entries[i].queue == NULL ? ms : greater(ms, w->entries[i].queue->served_ms);
    }
    return ms;
}

/* FWD-11: the waiter of another gateway stays as long as elements arrive here. */
static void choose_deadline(struct waiter *w)
{
    const struct session *s = w->call->session;
    uint64_t return_ms;

    w->deadline_ms = w->timeout_at_ms;
    if (!s->is_remote) {
        return;
    }
    return_ms = lesser(greater(w->began_ms, last_served_ms(w)) + REMOTE_IDLE_MS,
                       w->began_ms + REMOTE_STAY_LEASES * s->engine->lease_ms);
    if (w->deadline_ms == 0 || return_ms < w->deadline_ms) {
        w->deadline_ms = return_ms;
    }
}

/* ---- beginning and end ---- */

static bool has_state(struct engine *e)
{
    if (e->blocking == NULL &&
        (e->blocking = memory_take(&e->memory, sizeof(*e->blocking))) != NULL) {
        memset(e->blocking, 0, sizeof(*e->blocking));
        TAILQ_INIT(&e->blocking->ready);
        TAILQ_INIT(&e->blocking->alarms);
    }
    return e->blocking != NULL;
}

void waiter_new(struct call *c, const struct wait *wait)
{
    const size_t n = wait->moves ? 1 : step_keys_named(c);
    struct session *s = c->session;
    struct engine *e = s->engine;
    struct waiter *w;

    if (c->waiter != NULL) {
        return;
    }
    if (!has_state(e) || (w = memory_take(&s->memory, size_for(n))) == NULL) {
        s->memory.failed = true;
        return;
    }
    memset(w, 0, size_for(n));
    c->waiter = w;
    w->call = c;
    w->number = e->blocking->waiters_made++;
    /* The present millisecond has partly passed. */
    w->timeout_at_ms = wait->timeout_ms == 0 ? 0 : s->wait_began_ms + wait->timeout_ms + 1;
    w->began_ms = e->now_ms;
    choose_deadline(w);
    w->entries_n = n;
    for (size_t i = c->uses_n; i < step_keys_named(c); i++) {
        c->uses[i].hash = key_at(c, i).hash; /* No batch has set it. */
    }
    for (size_t i = 0; i < n; i++) {
        w->entries[i].waiter = w;
        s->memory.failed |= !queue_join(e, &c->uses[i], wait, &w->entries[i]);
    }
}

static void blocking_forget(struct call *c)
{
    struct waiter *w = c->waiter;

    set_alarm(w, 0);
    for (size_t i = 0; i < w->entries_n; i++) {
        if (w->entries[i].queue != NULL) {
            queue_leave(&w->entries[i]);
        }
    }
    engine_of(w)->counters.clients_blocked -= w->was_parked;
    memory_give(&c->session->memory, w, size_for(w->entries_n));
    c->waiter = NULL;
}

/* For a command that has got nothing. That of a remote session returns to its gateway instead,
 * unless its own timeout is over. */
static void reply_with_nothing(struct call *c)
{
    struct session *s = c->session;
    const struct waiter *w = c->waiter;
    const uint64_t served_ms = last_served_ms(w);

    /* The commands behind it must not run as if it had timed out. */
    if (s->has_input_ended) {
        session_stop(s);
    }
    buffer_clear(&c->reply.buffer);
    if (s->wait_end == WAIT_INTERRUPTED) {
        reply_error(&c->reply, "UNBLOCKED client unblocked via CLIENT UNBLOCK");
    } else if (s->has_input_ended && !w->has_waited) {
        leftover_refuse(c); /* BLK-1: null would say that its keys are empty. */
    } else if (s->last_words == NULL || call_may_take_effect(c)) {
        reply_null_array(&c->reply);
    }
    c->is_skipped = s->is_remote && (session_ends_wait(s) || w->deadline_ms != w->timeout_at_ms);
    /* FWD-1: workers that only wait must not keep each other at the executor. */
    c->sharing = 0;
    c->shared_uses =
        served_ms != 0 && s->engine->now_ms - served_ms < REMOTE_IDLE_MS ? UINT32_MAX : 0;
    c->began_us = s->engine->now_us; /* Waiting is no latency. */
}

/* Answers a parked waiter that has got nothing. */
static void give_up(struct waiter *w)
{
    struct call *c = w->call;

    reply_with_nothing(c);
    blocking_forget(c);
    call_finish(c);
}

/* The executor may not have looked at its keys, so only a further attempt can answer null. */
static bool blocking_end_returned(struct call *c)
{
    c->began_us = c->session->engine->now_us;
    return session_ends_wait(c->session);
}

static void blocking_advance(struct session *s)
{
    struct call *c = s->barrier;

    if (c->state == CALL_PARKED && (session_ends_wait(s) || s->memory.failed)) {
        give_up(c->waiter);
    } else if (c->state == CALL_FORWARDED && call_may_block(c) && session_ends_wait(s)) {
        forwarder_of(c)->recall(c);
    }
}

bool session_is_blocked(const struct session *s)
{
    const struct call *c = s->barrier;

    return c != NULL && ((c->waiter != NULL && c->waiter->was_parked) ||
                         (c->state == CALL_FORWARDED && call_may_block(c)));
}

/* ---- attempts ---- */

void waiter_unpark(struct waiter *w)
{
    w->is_blocked = false;
    w->retry_ms = 0;
}

/* BLK-3: waiters go before the commands that have joined their batch in the meantime. */
static bool is_older_waiter(const struct call *other, const struct call *c)
{
    return other->waiter != NULL && other->waiter->number < c->waiter->number;
}

bool waiter_is_done(const struct waiter *w, const struct call *step)
{
    const bool has_run = step_was_evaluated(w->call, step) || step_is_in_ancestor(w->call, step);

    return waiter_must_end(w) || (has_run && !w->is_blocked);
}

void waiter_run(struct waiter *w, size_t n)
{
    struct call *c = w->call;

    waiter_use_keys(w, w->has_waited ? n : step_keys_named(c));
    waiter_unpark(w);
    step_resume(c, is_older_waiter);
}

static bool blocking_may_evaluate(struct call *c)
{
    struct waiter *w = c->waiter;

    w->is_blocked = w->has_deferred = w->was_parked && waiter_must_end(w);
    return !w->is_blocked;
}

static bool blocking_may_be_confirmed(const struct call *c)
{
    const struct waiter *w = c->waiter;

    return w->has_waited && step_keys_named(c) == 1 && queue_may_confirm(w->entries);
}

static bool blocking_is_confirmed(const struct call *c)
{
    return blocking_may_be_confirmed(c) && queue_confirms(c->waiter->entries, call_cell(c, 0));
}

static void park(struct waiter *w)
{
    struct session *s = w->call->session;

    w->call->route = ROUTE_ANY;
    w->is_guest = false;
    w->host = NULL;
    s->engine->counters.clients_blocked += !w->was_parked;
    w->was_parked = true;
    set_alarm(w, w->retry_ms != 0 && (w->deadline_ms == 0 || w->retry_ms < w->deadline_ms)
                     ? w->retry_ms
                     : w->deadline_ms);
    for (size_t i = 0; i < w->entries_n && w->retry_ms == 0; i++) {
        queue_schedule(w->entries[i].queue);
    }
    s->is_output_due |= buffer_length(&s->output) > 0; /* replies to the commands before it */
    if (s->is_output_due || waiter_must_end(w)) {
        session_wake(s);
    }
}

static void note_attempt(struct waiter *w, const struct attempt_result *a)
{
    const struct call *c = w->call;

    for (size_t i = 0; i < w->entries_n && i < c->uses_n; i++) {
        struct wait_queue *q = w->entries[i].queue;
        const struct cell *cell = call_cell(c, i);

        w->entries[i].seen = cell->existed ? cell->version : (struct avo_tag){0};
        if (!w->is_blocked) {
            signs_note_served(&w->entries[i]);
        }
        if (!w->is_blocked && w->host != NULL) {
            q->served_ms = q->engine->now_ms;
        }
        if (q->kind != AVO_STREAM) {
            q->burst += !w->is_blocked && q->burst < WAKES_MAX;
        } else if (w->is_blocked && !w->has_deferred) {
            queue_note_empty(q, a, cell);
        }
    }
    w->has_waited |= w->is_blocked && !w->has_deferred && c->keys_skipped == 0;
}

static bool blocking_end_attempt(struct call *c, const struct attempt_result *a)
{
    const bool did_nothing =
        a->status == AVO_UNAVAILABLE || a->status == AVO_BUSY || a->status == AVO_CONFLICT;
    struct waiter *w = c->waiter;

    if (a->status == AVO_OK && c->uses_n > 0) {
        c->session->has_busy_queue = call_cell(c, 0)->exists;
    }
    if (w == NULL || c->session->memory.failed) {
        return false;
    }
    if (a->status == AVO_OK) {
        note_attempt(w, a);
    }
    if (a->status == AVO_OK ? !w->is_blocked : !did_nothing || !w->has_waited) {
        blocking_forget(c);
        return false;
    }
    c->session->doomed_up_to = 0; /* GW-7 is for failures that the client sees. */
    w->retry_ms = did_nothing ? engine_of(w)->now_ms + RETRY_MS : 0; /* BLK-7 */
    park(w);
    return true;
}

/* BLK-1: null is the answer of an attempt that found every key empty, so one has to be made. */
static void ring(struct waiter *w)
{
    const bool has_failed = w->retry_ms != 0;

    w->retry_ms = 0;
    choose_deadline(w);
    set_alarm(w, waiter_is_overdue(w) ? 0 : w->deadline_ms);
    if (!waiter_is_parked(w)) {
        return; /* It sets its alarm again when it is parked. */
    }
    if (waiter_is_overdue(w) && w->has_waited) {
        give_up(w);
    } else if ((waiter_is_overdue(w) || has_failed) && !waiter_must_end(w)) {
        waiter_run(w, step_keys_named(w->call));
    }
}

static void tick(struct engine *e)
{
    struct engine_blocking *state = e->blocking;
    struct wait_queue *q;
    struct waiter *w;

    if (state == NULL) {
        return;
    }
    while ((w = TAILQ_FIRST(&state->alarms)) != NULL && w->alarm_ms <= e->now_ms) {
        ring(w);
    }
    if (w != NULL) {
        engine_wake_at(e, w->alarm_ms);
    }
    while ((q = TAILQ_FIRST(&state->ready)) != NULL) {
        TAILQ_REMOVE(&state->ready, q, ready_link);
        q->is_ready = false;
        queue_serve(q);
    }
}

static void end_engine(struct engine *e)
{
    CHECK(e->wait_queues_n == 0);
    memory_give(&e->memory, e->blocking, sizeof(*e->blocking));
    e->blocking = NULL;
}

const struct blocker wait_queues = {.submitted = blocking_choose_keys,
                                    .may_evaluate = blocking_may_evaluate,
                                    .next_step = blocking_invite,
                                    .may_be_confirmed = blocking_may_be_confirmed,
                                    .is_confirmed = blocking_is_confirmed,
                                    .attempt_ended = blocking_end_attempt,
                                    .key_committed = blocking_note_key,
                                    .key_written = signs_note_write,
                                    .key_written_alone = signs_forget,
                                    .session_woken = blocking_advance,
                                    .returned = blocking_end_returned,
                                    .released = blocking_forget};

/* ---- CLIENT UNBLOCK ---- */

static void cmd_client_unblock(struct call *c)
{
    const bool is_error = c->argc == 4 && word_is(c->argv[3], "error");
    struct session *s;
    int64_t id;

    if (c->argc > 4) {
        reply_error(&c->reply,
                    "ERR unknown subcommand or wrong number of arguments for "
                    "'%.*s'. Try CLIENT HELP.",
                    WORD_QUOTE(c->argv[1]));
        return;
    }
    if (c->argc == 4 && !is_error && !word_is(c->argv[3], "timeout")) {
        reply_error(&c->reply, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
        return;
    }
    if (!call_integer(c, c->argv[2], &id)) {
        return;
    }
    LIST_FOREACH (s, &c->session->engine->sessions, link) {
        if (s->id == (uint64_t)id && s->user == c->session->user && session_is_blocked(s)) {
            s->wait_end = is_error ? WAIT_INTERRUPTED : WAIT_TIMED_OUT;
            session_wake(s);
            break;
        }
    }
    reply_integer(&c->reply, s != NULL);
}

static const struct command rows[] = {
    {"client|unblock", -3, KEYS_NONE, 0, CAT_CONNECTION | CAT_ADMIN, cmd_client_unblock,
     "id [TIMEOUT|ERROR]", "Ends the wait of a connection of the same user."},
};

const struct family blocking_family = {"connection", FAMILY_COMMANDS(rows), .tick = tick,
                                       .end_engine = end_engine};
