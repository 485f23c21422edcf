// SPDX-License-Identifier: Apache-2.0
/* Puts messages into the output of connections. Those that are behind share the bytes (PUB-14).
 * While a subscriber is full, further messages wait (PUB-15). */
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

void push_close_slow(struct session *s, const char *why)
{
    s->engine->counters.slow_subscribers_closed++;
    s->lag.is_too_slow = true;
    s->complaint = why;
    close_session(s);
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
    if (s->awaited_n == 0) {
        s->lag.unsent_bytes += more->bytes.n;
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
    if (session_unsent(s) + s->held.length > UNSENT_MAX ||
        (behind > UNSENT_MIN && behind > engine_free_memory(s->engine) / UNSENT_SHARE)) {
        push_close_slow(s, "it does not keep up with its invalidations or with MONITOR");
        return false;
    }
    if (pubsub_of_engine(s->engine) == NULL) {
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

bool push_must_wait(const struct session *s)
{
    return is_full(s) && push_is_taken(s) &&
           !planted(s->engine->plants, GATEWAY_PLANT_OUTRUNS_READERS);
}

void push_message(struct session *s, struct shared_bytes *const *parts, size_t n)
{
    if (s->held.length > UNSENT_MAX) {
        push_close_slow(s, "its messages pile up behind a command that has no reply yet");
        return;
    }
    for (size_t i = 0; i < n; i++) {
        append(s, parts[i]);
    }
    if (!s->lag.is_full && push_must_wait(s)) {
        slow_readers_add(s);
    }
}
