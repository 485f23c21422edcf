// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/admission.h"
#include "gateway/engine/claims.h"
#include "gateway/engine/evaluate.h"
#include "gateway/engine/group.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/leftovers.h"
#include "gateway/engine/transaction.h"

#include <stdcountof.h>

enum {
    /* GW-8: how far a session reads ahead of the store. */
    CALLS_MAX = 2 * BATCH_STEPS_MAX,
    CALLS_BYTES_MAX = 4 << 20,
    READ_MAX = 64 << 10,
    MEMORY_MAX = 6 * STEP_BYTES_MAX,
    /* GW-8: a connection may have so many bytes unsent unless memory is short. */
    UNSENT_MIN = 1 << 20,
    /* GW-12: before login. */
    ANONYMOUS_ARGUMENTS = 10,
    ANONYMOUS_ARGUMENT_BYTES = 4 << 10,
    ANONYMOUS_INPUT = 16 << 10,
    ANONYMOUS_OUTPUT = 4 << 10,
};

static void init_empty(struct session *s, struct engine *e)
{
    const struct buffer empty = {.memory = &s->memory};

    memset(s, 0, sizeof(*s));
    s->engine = e;
    s->memory = (struct memory){.allocator = &e->allocator,
                                .limit = e->memory_max > MEMORY_MAX ? e->memory_max : MEMORY_MAX};
    s->began_ms = s->heard_ms = s->anonymous_since_ms = e->now_ms;
    s->heard_us = e->now_us;
    s->input = s->sending = s->output = empty;
    s->read_ahead.memory = s->backlog.memory = s->held.memory = &s->memory;
    s->name = s->library_name = s->library_version = empty;
    STAILQ_INIT(&s->calls);
    TAILQ_INIT(&s->ready);
    TAILQ_INIT(&s->transaction.multi.queued);
}

void session_init(struct session *s, struct engine *e)
{
    init_empty(s, e);
    s->id = e->client_id_base + ++e->counters.connections_accepted;
    LIST_INSERT_HEAD(&e->sessions, s, link);
    e->counters.connections++;
}

void session_init_internal(struct session *s, struct engine *e, struct user *user)
{
    init_empty(s, e);
    s->is_internal = true;
    session_set_user(s, user);
}

void session_reset(struct session *s)
{
    transaction_discard(s);
    for (const struct family *const *f = s->engine->commands->families; *f != NULL; f++) {
        if ((*f)->reset_session != NULL) {
            (*f)->reset_session(s);
        }
    }
}

void session_fini(struct session *s)
{
    struct buffer *buffers[] = {&s->input, &s->sending,      &s->output,
                                &s->name,  &s->library_name, &s->library_version};

    CHECK(s->calls_n == 0);
    claims_forget(s);
    group_forget_session(s);
    pieces_end_wait(s);
    session_reset(s);
    for (size_t i = 0; i < countof(buffers); i++) {
        buffer_clear(buffers[i]);
    }
    blocks_clear(&s->read_ahead);
    blocks_clear(&s->backlog);
    blocks_clear(&s->held);
    session_set_user(s, NULL);
    if (s->peer_user != NULL) {
        s->peer_user->references--;
    }
    if (s->is_woken) {
        TAILQ_REMOVE(&s->engine->woken, s, woken_link);
    }
    if (!s->is_internal) {
        LIST_REMOVE(s, link);
        s->engine->counters.connections--;
    }
    CHECK(s->memory.used == 0);
}

void session_set_user(struct session *s, struct user *user)
{
    if (s->user != user) {
        transaction_leave_user(s);
    }
    admission_end_request(s);
    admission_end_step(s);
    if (s->user != NULL) {
        s->user->connections_n -= !s->is_internal;
        s->user->references--;
        s->anonymous_since_ms = s->engine->now_ms;
    }
    s->user = user;
    if (user != NULL) {
        user->connections_n += !s->is_internal;
        user->references++;
    }
}

void session_vouch(struct session *s, struct user *user, const struct access *access)
{
    s->peer_user = user;
    s->peer_access = *access;
    user->references++;
    session_set_user(s, user);
}

bool session_may(const struct session *s, unsigned rights, struct bytes key)
{
    return access_lacks_key(&s->user->copied.access, rights, key) == 0 &&
           (s->user != s->peer_user || access_lacks_key(&s->peer_access, rights, key) == 0);
}

bool session_may_see_status(const struct session *s)
{
    return access_lacks(&s->user->copied.access, ACCESS_STATUS) == 0 &&
           (s->user != s->peer_user || access_lacks(&s->peer_access, ACCESS_STATUS) == 0);
}

static bool is_administrator(const struct access *rules)
{
    return access_lacks(rules, ACCESS_STATUS) == 0 &&
           access_lacks_range(rules, ACCESS_READ | ACCESS_WRITE, (struct bytes){0},
                              (struct bytes){0}) == 0;
}

bool session_is_administrator(const struct session *s)
{
    return is_administrator(&s->user->copied.access) &&
           (s->user != s->peer_user || is_administrator(&s->peer_access));
}

void session_wake(struct session *s)
{
    if (s->is_woken) {
        return;
    }
    s->is_woken = true;
    if (s->is_remote) {
        s->engine->commands->forwarder->woken(s);
    } else if (s->is_internal) {
        TAILQ_INSERT_TAIL(&s->engine->woken_internal, s, woken_link);
        s->engine->are_batches_due = true;
    } else {
        TAILQ_INSERT_TAIL(&s->engine->woken, s, woken_link);
    }
}

/* ---- clients that do not read, GW-8 ---- */

/* The limits here are shares of the memory that is still free. One connection can thus use most of
 * it, and any number of them leave some to the others. */

size_t session_unsent(const struct session *s)
{
    return buffer_length(&s->sending) + s->backlog.length + buffer_length(&s->output);
}

static bool has_room_for_reply(const struct session *s)
{
    const size_t unsent = session_unsent(s);

    if (s->user == NULL) {
        return unsent < ANONYMOUS_OUTPUT;
    }
    return unsent < SMALL_BYTES ||
           (!memory_is_short(s->engine) &&
            (unsent < UNSENT_MIN || unsent < engine_free_memory(s->engine) / 2));
}

bool session_awaits_reader(const struct session *s)
{
    return !STAILQ_EMPTY(&s->calls) && STAILQ_FIRST(&s->calls)->awaits_client;
}

static bool is_output_full(const struct session *s)
{
    return !has_room_for_reply(s) || session_awaits_reader(s);
}

/* A client may be unable to read before it has written everything. */
static bool may_read_ahead(const struct session *s)
{
    const size_t free_memory = engine_free_memory(s->engine);

    return is_output_full(s) && s->memory.used / 4 < free_memory &&
           s->engine->memory_max / 6 < free_memory;
}

bool session_is_jammed(const struct session *s)
{
    const bool has_long_pipeline =
        s->read_ahead.length > 0 || s->calls_n >= CALLS_MAX || s->calls_bytes >= CALLS_BYTES_MAX;

    return s->user != NULL && !s->has_input_ended && has_long_pipeline && session_room(s) == 0 &&
           is_output_full(s);
}

uint64_t session_upload_pause_ms(const struct session *s)
{
    const struct admission_wait *w = &s->request_wait;

    if (!w->is_granted || session_room(s) == 0) {
        return 0;
    }
    return s->engine->now_ms - (s->heard_ms > w->since_ms ? s->heard_ms : w->since_ms);
}

/* ---- from bytes to calls ---- */

/* Before login each command is read only after the one before it, which may lift the limits. */
static bool has_room_for_call(const struct session *s)
{
    return s->calls_n < (s->user == NULL ? 1 : CALLS_MAX) &&
           (s->calls_bytes < SMALL_BYTES ||
            (s->calls_bytes < CALLS_BYTES_MAX && !memory_is_short(s->engine)));
}

size_t session_room(const struct session *s)
{
    const size_t unread = buffer_length(&s->input) + s->read_ahead.length;

    if (s->has_input_ended || s->request_wait.is_queued) {
        return 0;
    }
    if (s->user == NULL) {
        return has_room_for_call(s) && unread < ANONYMOUS_INPUT ? ANONYMOUS_INPUT - unread : 0;
    }
    if (s->request_wait.is_granted && has_room_for_call(s)) {
        const size_t left = s->input.size - s->input.end;

        return left > 0 && left < READ_MAX ? left : READ_MAX;
    }
    return has_room_for_call(s) || may_read_ahead(s) || session_reads_on(s) ? READ_MAX : 0;
}

void session_receive(struct session *s, struct bytes input)
{
    s->pipelines_n += session_is_quiet(s);
    /* GW-77: the rest of a large request may leave its client's kernel after that has gone. */
    if (buffer_length(&s->input) < SMALL_BYTES) {
        s->heard_us = s->engine->now_us;
    }
    if (s->read_ahead.length == 0 && (has_room_for_call(s) || s->user == NULL)) {
        buffer_append(&s->input, input);
    } else {
        blocks_append(&s->read_ahead, input);
    }
    s->received += input.n;
    s->engine->counters.bytes_received += input.n;
    s->heard_ms = s->engine->now_ms;
    session_wake(s);
}

static struct resp_event next_event(struct session *s)
{
    struct resp_limits limits = {ANONYMOUS_ARGUMENTS, ANONYMOUS_ARGUMENT_BYTES, ANONYMOUS_INPUT};
    struct resp_event event;

    if (s->user != NULL) {
        limits = (struct resp_limits){SESSION_ARGUMENTS_MAX, STEP_BYTES_MAX, STEP_BYTES_MAX};
    }
    event = resp_parse(&s->parser, &limits, buffer_bytes(&s->input));
    if (s->user == NULL && (s->parser.oversized || event.kind == RESP_OVERSIZED)) {
        return (struct resp_event){.kind = RESP_MALFORMED,
                                   .complaint = "unauthenticated bulk length"};
    }
    return event;
}

/* NULL: out of memory. */
static struct call *enqueue(struct session *s, const struct resp_event *event)
{
    struct bytes input = buffer_bytes(&s->input);
    struct call *c = call_new(s, event, input.p);

    if (c == NULL) {
        return NULL;
    }
    c->ends_at = s->received - s->read_ahead.length - (input.n - event->length);
    c->is_first_of_write = s->calls_n == 0 && session_unsent(s) == 0;
    c->is_last_of_write = c->ends_at == s->received;
    c->is_overloaded = s->is_request_refused;
    s->is_request_refused = false;
    STAILQ_INSERT_TAIL(&s->calls, c, link);
    s->calls_n++;
    s->calls_bytes += c->size;
    s->waiting = s->waiting == NULL ? c : s->waiting;
    return c;
}

/* The beginning of the next request must not keep the buffer of a large one. */
static void end_upload(struct session *s)
{
    admission_end_request(s);
    if (buffer_length(&s->input) > 0) {
        (void)buffer_resize(&s->input, buffer_length(&s->input));
    }
}

static void parse_input(struct session *s)
{
    while (buffer_length(&s->input) > 0 && has_room_for_call(s) && !s->memory.failed) {
        struct resp_event event = next_event(s);

        if (event.kind == RESP_MALFORMED) {
            s->engine->counters.protocol_errors++;
            s->complaint = event.complaint;
            s->has_input_ended = true;
            blocks_clear(&s->read_ahead);
            event.length = buffer_length(&s->input);
        }
        if (event.kind == RESP_MALFORMED || event.argc > 0) {
            (void)enqueue(s, &event);
        }
        buffer_drop(&s->input, event.length);
        if (event.length > 0 && (s->request_wait.is_granted || s->request_wait.is_queued)) {
            end_upload(s);
        }
        if (event.kind == RESP_INCOMPLETE) {
            break;
        }
    }
}

static void read_calls(struct session *s)
{
    parse_input(s);
    while (s->read_ahead.length > 0 && has_room_for_call(s) && !s->memory.failed) {
        blocks_pop(&s->read_ahead, &s->input);
        parse_input(s);
    }
    if (buffer_length(&s->input) >= SMALL_BYTES && s->parser.argc > 0 && s->user != NULL &&
        has_room_for_call(s) && !s->has_input_ended && !s->memory.failed) {
        admission_continue_request(s);
    }
}

/* ---- the order of effect, GW-4 ---- */

static bool is_publish(const struct call *c)
{
    enum { PUBLISH = COMMAND_PUBSUB | COMMAND_WRITE };

    return c->command != NULL && (c->command->flags & PUBLISH) == PUBLISH;
}

/* PUB-16: a write may cause further messages. */
static bool awaits_delivery(const struct call *c)
{
    const struct session *s = c->session;

    return s->user != NULL && s->user->has_message_backlog && !s->is_internal &&
           c->command != NULL && (c->command->flags & COMMAND_WRITE) != 0;
}

static bool dispatch_next(struct session *s)
{
    struct call *c = s->waiting;

    if (c == NULL || (s->barrier != NULL && !(is_publish(s->barrier) && is_publish(c)))) {
        return false;
    }
    /* Messages wait for replies that are due, and an endless pipeline must not delay them. */
    if (!c->is_spliced && (s->held.length > 0 || awaits_delivery(c))) {
        return false;
    }
    if (s->engine->log_behind_ms != 0 && call_awaits_access_log(c)) {
        return false;
    }
    if (s->barrier == NULL && c->state == CALL_RECEIVED && call_is_barrier(c)) {
        if (s->started_n > 0 || !group_lets_dispatch(c) || !claims_let_dispatch(c)) {
            return false;
        }
        s->barrier = c;
    } else if (!group_lets_dispatch(c) || !claims_let_dispatch(c)) {
        return false;
    } else if (s->barrier != NULL) { /* Messages keep their order, and so can leave together. */
        s->barrier = c;
    }
    s->waiting = STAILQ_NEXT(c, link);
    s->started_n++;
    if (c->state == CALL_RECEIVED) {
        dispatch(c);
    }
    return true;
}

/* A step only joins the pipeline when it is dispatched, so there is nothing to retire or to read
 * before the next one. */
static bool dispatch_calls(struct session *s)
{
    const struct call *c = s->waiting;

    if (!dispatch_next(s)) {
        return false;
    }
    while (c->state == CALL_READY && !s->memory.failed) {
        c = s->waiting;
        if (!dispatch_next(s)) {
            break;
        }
    }
    return true;
}

bool session_has_backlog(const struct session *s)
{
    return s->waiting != NULL || !TAILQ_EMPTY(&s->ready);
}

/* ---- from calls to bytes ---- */

/* A write to a socket costs more than a command, so replies leave together: when those to one write
 * of the client are complete, and are no fewer than the commands that still wait. */
static void note_reply(struct session *s, const struct call *c)
{
    s->replied_ms = s->engine->now_ms;
    s->replies_n = buffer_length(&s->output) == 0 ? 1 : s->replies_n + 1;
    if (s->calls_n == 0 || (c->is_last_of_write && s->replies_n >= s->calls_n)) {
        s->is_output_due = true;
    }
}

static void retire_calls(struct session *s)
{
    struct call *c;

    while ((c = STAILQ_FIRST(&s->calls)) != NULL && s->started_n > 0 && call_is_answered(c)) {
        STAILQ_REMOVE_HEAD(&s->calls, link);
        s->started_n--;
        s->calls_n--;
        s->calls_bytes -= c->size;
        note_reply(s, c);
        if (!s->is_internal) {
            if (s->engine->copied.access_log != NULL) {
                recorder_of(c)->replying(c);
            }
            s->engine->commands->observer.replying(c);
        }
        if (c->is_silent) {
            buffer_clear(&c->reply.buffer);
        } else if (c->state == CALL_QUEUED) { /* Its own reply belongs to the EXEC. */
            struct reply queued = {.buffer = s->output};

            reply_status(&queued, "QUEUED");
            s->output = queued.buffer;
        } else {
            buffer_move(&s->output, &c->reply.buffer);
        }
        if (s->tracking != NULL) {
            s->engine->commands->observer.replied(c);
        }
        if (c->holds_messages && --s->awaited_n == 0) {
            blocks_transfer(&s->held, &s->backlog, &s->output);
        }
        call_release(c);
    }
}

static void advance_wait(struct session *s)
{
    if (s->barrier != NULL && (s->barrier->waiter != NULL || s->barrier->state == CALL_FORWARDED)) {
        s->engine->commands->blocker->session_woken(s);
    }
}

void session_advance(struct session *s)
{
    advance_wait(s);
    do {
        retire_calls(s);
        read_calls(s);
        if (s->memory.failed) {
            session_stop(s);
        }
    } while ((has_room_for_reply(s) || s->is_stopped) && (dispatch_calls(s) || pipeline_start(s)));
    if (session_awaits_reader(s)) {
        pager_of(s->engine)->resume_stream(STAILQ_FIRST(&s->calls));
    }
    if (s->leftover.has_left) {
        claims_update(s);
    }
    if (s->engine->group != NULL) {
        group_note_advance(s);
    }
}

/* ---- remote sessions ---- */

void session_init_remote(struct session *s, struct engine *e, struct user *user, uint64_t origin)
{
    init_empty(s, e);
    s->is_remote = true;
    s->origin = s->id = origin;
    s->user = s->peer_user = user;
    s->received = 1; /* GW-7 counts its steps as one write of a client. */
    user->references++;
}

void session_advance_remote(struct session *s)
{
    struct call *c;

    advance_wait(s);
    while (pipeline_start(s)) {
    }
    while ((c = STAILQ_FIRST(&s->calls)) != NULL) {
        STAILQ_REMOVE_HEAD(&s->calls, link);
        call_release(c);
    }
}

void session_fini_remote(struct session *s)
{
    transaction_discard(s);
    buffer_clear(&s->name);
    s->user->references--;
    CHECK(s->memory.used == 0);
}

/* ---- the end ---- */

void session_end_input(struct session *s)
{
    s->has_input_ended = true;
    session_wake(s);
}

void session_refuse_rest(struct session *s)
{
    struct call *c;

    admission_end_request(s);
    buffer_clear(&s->input);
    blocks_clear(&s->read_ahead);
    c = enqueue(s, &(struct resp_event){.kind = RESP_MALFORMED});
    if (c != NULL) {
        call_enter(c, CALL_DONE);
        reply_error(&c->reply,
                    "OOM The pipeline exceeds the gateway's --memory, so this command and "
                    "those behind it were not run. Read replies while you send");
    }
    s->complaint = "its pipeline exceeds --memory, and it reads no replies";
    session_end_input(s);
}

void session_stop(struct session *s)
{
    struct call *c = STAILQ_FIRST(&s->calls), *next;

    STAILQ_INIT(&s->calls);
    for (size_t i = 0; c != NULL; i++, c = next) {
        next = STAILQ_NEXT(c, link);
        if (i < s->started_n) {
            STAILQ_INSERT_TAIL(&s->calls, c, link);
        } else {
            s->calls_bytes -= c->size;
            call_release(c);
        }
    }
    s->calls_n = s->started_n;
    s->waiting = NULL;
    s->is_stopped = true;
    s->has_input_ended = true;
    admission_end_request(s);
    buffer_clear(&s->input);
    blocks_clear(&s->read_ahead);
}

bool session_is_quiet(const struct session *s)
{
    return s->calls_n == 0 && buffer_length(&s->input) + s->read_ahead.length == 0 &&
           s->parser.argc == 0;
}

bool session_is_over(const struct session *s)
{
    return s->has_input_ended && s->calls_n == 0;
}
