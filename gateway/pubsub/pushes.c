// SPDX-License-Identifier: Apache-2.0
/* Puts messages into the output of connections. Those that are behind share the bytes (PUB-14).
 * While a subscriber is full, further messages wait, unless it reads too slowly (PUB-15). */
#include "gateway/pubsub/state.h"

enum {
    UNSENT_MAX = 64 << 20,
    UNSENT_MIN = 1 << 20, /* Below this, a push that cannot wait closes no connection. */
    COPIED_MAX = 64 << 10,
    /* Each connection has an equal part of these fractions of --memory: for its own copies, and
     * for all its unsent bytes while memory is short. */
    COPIED_SHARE = 32,
    UNSENT_SHARE = 8,
    UNSENT_SHARE_MIN = 4 << 10,
    /* Full subscribers together have to read so much while messages wait so long for them. */
    READ_MIN = 1 << 20,
    WAIT_MAX_MS = 2000,
    LONG_WAIT_MS = 100,
    TURN_MAX_MS = 50, /* The rest of a longer turn is the gateway's own delay. */
};

bool push_is_taken(const struct session *s)
{
    return s->user != NULL && !s->has_input_ended && !s->memory.failed && s->last_words == NULL;
}

void push_await(struct call *c)
{
    if (!c->holds_messages && c->state != CALL_QUEUED) {
        c->holds_messages = true;
        c->session->awaited_n++;
    }
}

static void close_session(struct session *s)
{
    s->memory.failed = true;
    session_wake(s);
}

/* Whether so many bytes for each connection exceed that fraction of --memory. */
static bool exceeds_share(const struct engine *e, size_t bytes, size_t share)
{
    return bytes * e->counters.connections > e->memory_max / share;
}

static void append(struct session *s, struct shared_bytes *more)
{
    const size_t unsent = session_unsent(s) + s->held.length + more->bytes.n;
    const bool is_shared =
        (unsent > COPIED_MAX || exceeds_share(s->engine, unsent, COPIED_SHARE)) &&
        !planted(s->engine->plants, GATEWAY_PLANT_COPIES_MESSAGES);

    if (is_shared && s->awaited_n > 0) {
        blocks_share(&s->held, &(struct buffer){0}, more);
    } else if (is_shared) {
        blocks_share(&s->backlog, &s->output, more);
    } else if (s->awaited_n > 0) {
        blocks_append(&s->held, more->bytes);
    } else {
        buffer_append(&s->output, more->bytes);
    }
    s->is_output_due = true;
    session_wake(s);
}

/* ---- pushes that cannot wait ---- */

bool push_begin(struct session *s, struct reply *ret)
{
    const size_t behind = s->backlog.length;

    if (!push_is_taken(s)) {
        return false;
    }
    if (session_unsent(s) + s->held.length > UNSENT_MAX || pubsub_of_engine(s->engine) == NULL ||
        (behind > UNSENT_MIN && behind > engine_free_memory(s->engine) / UNSENT_SHARE)) {
        close_session(s);
        return false;
    }
    *ret = (struct reply){.buffer.memory = &s->memory, .resp3 = s->resp3};
    return true;
}

void push_end(struct session *s, struct reply *r)
{
    struct engine_pubsub *p = s->engine->pubsub;

    if (s->memory.failed) {
        close_session(s);
    } else {
        append(s,
               &(struct shared_bytes){buffer_bytes(&r->buffer), &p->chunks, .series = &p->series});
    }
    buffer_clear(&r->buffer);
}

/* ---- messages ---- */

/* Held messages do not count, because the reply that they follow may itself wait for a message. */
static bool is_full(const struct session *s)
{
    const struct engine *e = s->engine;
    const size_t unsent = session_unsent(s);

    return unsent > UNSENT_MAX ||
           (unsent > UNSENT_SHARE_MIN && exceeds_share(e, unsent, UNSENT_SHARE) &&
            engine_free_memory(e) < e->memory_max / 2);
}

static void note_if_full(struct session *s)
{
    const struct engine *e = s->engine;
    struct engine_pubsub *p = e->pubsub;

    if (s->lag.unsent_bytes != 0 || !is_full(s) ||
        planted(e->plants, GATEWAY_PLANT_OUTRUNS_READERS)) {
        return;
    }
    /* Waits that follow each other closely add up, or a trickle would end each in time. */
    if (LIST_EMPTY(&p->full) && e->now_ms - p->checked_ms > WAIT_MAX_MS) {
        p->read_bytes = p->waited_ms = 0;
    }
    s->lag.unsent_bytes = session_unsent(s);
    LIST_INSERT_HEAD(&p->full, s, lag.link);
}

void push_message(struct session *s, struct shared_bytes *const *parts, size_t n)
{
    if (s->held.length > UNSENT_MAX) {
        close_session(s);
        return;
    }
    for (size_t i = 0; i < n; i++) {
        append(s, parts[i]);
    }
    note_if_full(s);
}

void pushes_forget(struct session *s)
{
    if (s->lag.unsent_bytes != 0) {
        s->lag.unsent_bytes = 0;
        LIST_REMOVE(s, lag.link);
    }
}

/* A long wait takes in the full subscribers of all channels. Else each would have its own 2 s. */
static void count_wait(struct engine *e, uint64_t ms)
{
    struct engine_pubsub *p = e->pubsub;
    struct session *s;

    if (p->waited_ms < LONG_WAIT_MS && p->waited_ms + ms >= LONG_WAIT_MS) {
        LIST_FOREACH (s, &e->sessions, link) {
            if (!LIST_EMPTY(&s->subscriptions) && push_is_taken(s)) {
                note_if_full(s);
            }
        }
    }
    p->waited_ms += ms;
}

/* Subscribers are judged together. Thousands of them share the gateway's bandwidth, and so each is
 * slow. But those that read soon leave the list, and then do not hide one that is stuck. */
void pushes_check_full(struct engine *e)
{
    struct engine_pubsub *p = e->pubsub;
    const uint64_t elapsed_ms = e->now_ms - p->checked_ms;

    p->checked_ms = e->now_ms;
    for (struct session *s = LIST_FIRST(&p->full), *next; s != NULL; s = next) {
        const size_t unsent = session_unsent(s);

        next = LIST_NEXT(s, lag.link);
        p->read_bytes += unsent < s->lag.unsent_bytes ? s->lag.unsent_bytes - unsent : 0;
        if (push_is_taken(s) && is_full(s)) {
            s->lag.unsent_bytes = unsent;
        } else {
            pushes_forget(s);
        }
    }
    if (p->read_bytes >= READ_MIN) {
        p->read_bytes = p->waited_ms = 0;
    } else if (!LIST_EMPTY(&p->full) && !planted(e->plants, GATEWAY_PLANT_WAITS_FOR_EVER)) {
        count_wait(e, elapsed_ms < TURN_MAX_MS ? elapsed_ms : TURN_MAX_MS);
    }
    if (p->waited_ms >= WAIT_MAX_MS) {
        p->read_bytes = p->waited_ms = 0;
        while (!LIST_EMPTY(&p->full)) {
            close_session(LIST_FIRST(&p->full));
            pushes_forget(LIST_FIRST(&p->full));
        }
    }
}
