// SPDX-License-Identifier: Apache-2.0
/* The handshakes, reads and writes of a socket, on the thread that it belongs to. */
#include "gateway/server/io_internal.h"
#include "os/clock.h"
#include "trusted/crypto/key_exchange.h"

#include <stdlib.h>

/* A write of this size lets the other sockets go first. */
enum { LONG_WRITE = 256 << 10 };

static void merge_report(struct io_report *to, const struct io_report *r)
{
    if (r->has_handshake_ended) {
        *to = *r; /* It is the first. */
        return;
    }
    to->input = r->input.n > 0 ? r->input : to->input;
    to->is_drained |= r->is_drained;
    to->has_input_ended |= r->has_input_ended;
    to->written += r->written;
    to->is_broken |= r->is_broken;
    to->is_closed |= r->is_closed;
}

static void report(struct io_socket *s, struct io_report r)
{
    if (is_direct(s)) {
        s->owner->hooks.report(s, &r);
        return;
    }
    if (r.input.n > 0) {
        uint8_t *copy = malloc(r.input.n);

        r.is_broken = copy == NULL;
        r.input = copy == NULL ? (struct bytes){0}
                               : (struct bytes){memcpy(copy, r.input.p, r.input.n), r.input.n};
    }
    lock(s);
    merge_report(&s->report, &r);
    if (!s->is_reported) {
        s->is_reported = true;
        STAILQ_INSERT_TAIL(&io_outbox(s->thread, s->owner)->reports, s, reported_link);
    }
    unlock(s);
}

/* False: the socket cannot be watched. */
static bool set_interest(struct io_socket *s, struct io_interest *i, bool on)
{
    if (s->stream.ring != NULL) {
        ring_socket_watch(s->stream.ring, i == &s->read ? EV_READ : EV_WRITE, on);
        i->is_on = on;
        return true;
    }
    if (on != i->is_on && (on ? event_add(&i->event, NULL) : event_del(&i->event)) == 0) {
        i->is_on = on;
    }
    return i->is_on || !on;
}

static void break_off(struct io_socket *s)
{
    (void)set_interest(s, &s->read, false);
    (void)set_interest(s, &s->write, false);
    s->is_broken = true;
    report(s, (struct io_report){.is_broken = true});
}

static void watch(struct io_socket *s, struct io_interest *i, bool on)
{
    if (!s->is_broken && !set_interest(s, i, on)) {
        break_off(s);
    }
}

/* Only while no read is under way, and the owner does not know that yet. */
static void pause_reading(struct io_socket *s)
{
    lock(s);
    s->is_paused = true;
    unlock(s);
}

static void shake_hands(struct io_socket *s)
{
    struct io_report r = {.has_handshake_ended = true};
    enum stream_result result = stream_handshake(&s->stream, &r.refusal);

    watch(s, &s->read, result == STREAM_WANTS_READ || result == STREAM_DONE);
    watch(s, &s->write, result == STREAM_WANTS_WRITE);
    if (result == STREAM_WANTS_READ || result == STREAM_WANTS_WRITE || s->is_broken) {
        return;
    }
    s->is_handshaking = false;
    r.is_established = result == STREAM_DONE;
    r.is_classical = r.is_established && !key_exchange_is_hybrid(s->stream.ssl);
    r.has_bad_certificate = SSL_get_verify_result(s->stream.ssl) != X509_V_OK;
    r.certificate = r.is_established ? SSL_get1_peer_certificate(s->stream.ssl) : NULL;
    pause_reading(s);
    report(s, r);
}

static bool take_room(struct io_socket *s)
{
    if (s->room == 0) {
        lock(s);
        s->room = s->granted;
        s->granted = 0;
        s->is_paused |= s->room == 0;
        unlock(s);
    }
    return s->room > 0;
}

/* Reads the socket once, so that no client keeps the others waiting. */
static void receive(struct io_socket *s, bool is_probe)
{
    const size_t most = atomic_load_explicit(&s->owner->read_max, memory_order_relaxed);
    uint8_t *input = s->thread->input;
    enum stream_result result;
    size_t n = 0;

    if (!take_room(s)) {
        watch(s, &s->read, false);
        return;
    }
    result = stream_read(&s->stream, (struct mbytes){input, s->room < most ? s->room : most}, &n);
    if (result == STREAM_BROKEN) {
        break_off(s);
    } else if (result == STREAM_DONE || result == STREAM_ENDED || is_probe) {
        s->room = 0;
        s->thread->turn.reads_n++;
        if (result == STREAM_DONE && stream_has_pending(&s->stream)) {
            pause_reading(s);
        }
        report(s, (struct io_report){.input = {input, result == STREAM_DONE ? n : 0},
                                     .is_drained = result != STREAM_DONE,
                                     .has_input_ended = result == STREAM_ENDED});
    }
}

static void send_output(struct io_socket *s)
{
    enum stream_result result = STREAM_DONE;
    size_t written = 0, n = 0;

    while (s->output.n > 0 && written < LONG_WRITE &&
           (result = stream_write(&s->stream, s->output, &n)) == STREAM_DONE) {
        s->output = (struct bytes){s->output.p + n, s->output.n - n};
        written += n;
    }
    if (written > 0) {
        report(s, (struct io_report){.written = written});
    }
    if (result == STREAM_DONE || result == STREAM_WANTS_WRITE) {
        watch(s, &s->write, s->output.n > 0);
    } else {
        break_off(s);
    }
}

static struct backlog *backlog_of(const struct io_socket *s)
{
    return s->is_handshaking ? &s->thread->handshakes : &s->thread->transfers;
}

static void serve_socket(struct io_socket *s, short what)
{
    struct backlog *b = backlog_of(s);
    const uint64_t began_ns = clock_now_ns();

    if (s->thread->turn.began_ns == 0) {
        s->thread->turn.began_ns = began_ns;
    }
    if (s->is_handshaking) {
        s->has_shaken = true;
        shake_hands(s);
    } else {
        if ((what & EV_READ) != 0) {
            receive(s, false);
        }
        if ((what & EV_WRITE) != 0 && !s->is_broken) {
            send_output(s);
        }
    }
    b->used_ns += clock_now_ns() - began_ns;
}

static void note_handshake_waits(struct io_socket *s, bool waits)
{
    lock(s);
    s->is_handshake_late = true;
    s->is_handshake_queued = waits;
    unlock(s);
}

static void on_event(evutil_socket_t fd, short what, void *arg)
{
    struct io_socket *s = arg;
    struct backlog *b = backlog_of(s);

    (void)fd;
    what &= EV_READ | EV_WRITE;
    if (s->backlog_events != 0) {
        s->backlog_events = (short)(s->backlog_events | what);
        return;
    }
    if (b->used_ns < b->limit_ns && TAILQ_EMPTY(&b->sockets)) {
        serve_socket(s, what);
        return;
    }
    s->backlog_events = what;
    /* Handshakes that have begun go first, or none would end before all have begun. */
    if (s->is_handshaking && s->has_shaken) {
        TAILQ_INSERT_HEAD(&b->sockets, s, backlog_link);
    } else {
        TAILQ_INSERT_TAIL(&b->sockets, s, backlog_link);
    }
    if (s->is_handshaking) { /* It may wait for many turns, in which it need not be reported. */
        (void)set_interest(s, &s->read, false);
        (void)set_interest(s, &s->write, false);
        note_handshake_waits(s, true);
        report(s, (struct io_report){0}); /* The main loop must not sleep now. */
    }
}

/* Returns whether some sockets are left. */
static bool serve_backlog(struct backlog *b)
{
    struct io_socket *s;

    while (b->used_ns < b->limit_ns && (s = TAILQ_FIRST(&b->sockets)) != NULL) {
        const short what = s->backlog_events;

        TAILQ_REMOVE(&b->sockets, s, backlog_link);
        s->backlog_events = 0;
        if (s->is_handshaking) {
            note_handshake_waits(s, false);
        }
        if (!s->is_broken) {
            serve_socket(s, what);
        }
    }
    b->used_ns = 0;
    return !TAILQ_EMPTY(&b->sockets);
}

bool io_serve_backlogs(struct io_thread *t)
{
    const bool has_handshakes = serve_backlog(&t->handshakes);

    return serve_backlog(&t->transfers) || has_handshakes;
}

static void join_thread(struct io_socket *s)
{
    struct io_thread *t = s->thread;

    LIST_INSERT_HEAD(&t->sockets, s, link);
    (void)event_assign(&s->read.event, t->base, s->stream.fd, EV_READ | EV_PERSIST, on_event, s);
    (void)event_assign(&s->write.event, t->base, s->stream.fd, EV_WRITE | EV_PERSIST, on_event, s);
}

static void leave_thread(struct io_socket *s)
{
    (void)event_del(&s->read.event);
    (void)event_del(&s->write.event);
    s->read.is_on = s->write.is_on = false;
    if (s->backlog_events != 0) {
        TAILQ_REMOVE(&backlog_of(s)->sockets, s, backlog_link);
        s->backlog_events = 0;
    }
    LIST_REMOVE(s, link);
}

static void open_socket(struct io_socket *s)
{
    s->is_handshaking = s->stream.ssl != NULL;
    join_thread(s);
    if (s->stream.ring != NULL) {
        ring_socket_set_handler(s->stream.ring, on_event, s);
    }
    watch(s, &s->read, true);
}

static void close_socket(struct io_socket *s)
{
    leave_thread(s);
    stream_close(&s->stream);
    s->is_closed = true;
    atomic_fetch_sub(&s->thread->sockets_n, 1);
    report(s, (struct io_report){.is_closed = true});
}

static void report_readable(struct io_socket *s)
{
    if (s->stream.ring != NULL) {
        ring_socket_activate(s->stream.ring);
    } else {
        event_active(&s->read.event, EV_READ, 0);
    }
}

/* The kernel announces a socket's events again, but not the bytes that TLS holds. */
void io_change_thread(struct io_socket *s, struct io_thread *to)
{
    const bool reads = s->read.is_on, writes = s->write.is_on;

    leave_thread(s);
    s->thread = to;
    join_thread(s);
    if (s->stream.ring != NULL) {
        ring_socket_plan_move(s->stream.ring, to->rings);
    }
    watch(s, &s->read, reads);
    watch(s, &s->write, writes);
    if (reads && !s->is_broken && stream_has_pending(&s->stream)) {
        report_readable(s);
    }
}

void io_obey(struct io_socket *s, const struct io_orders *o)
{
    if (o->open) {
        open_socket(s);
    }
    if (o->sets_cork) {
        stream_cork(&s->stream, o->cork);
    }
    if (o->output.n > 0 && !s->is_broken) {
        s->output = o->output;
        if (o->output.n < LONG_WRITE) {
            send_output(s);
        } else {
            watch(s, &s->write, true);
        }
    }
    if (o->finish) {
        stream_finish(&s->stream);
    }
    if (o->resume) {
        watch(s, &s->read, true);
        if (!s->is_broken && stream_has_pending(&s->stream)) {
            report_readable(s);
        }
    }
    if (o->probe && !s->is_broken) {
        receive(s, true);
    }
    if (o->close) {
        close_socket(s);
    }
}
