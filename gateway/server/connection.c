// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/connection.h"

#include "gateway/commands/session.h"
#include "gateway/server/directory.h"
#include "gateway/server/peer_uid.h"
#include "gateway/server/stream.h"

#include <event2/event_struct.h>

#include <stdlib.h>
#include <unistd.h>

enum {
    READ_MAX = 64 << 10,
    HELD_MAX = 16 << 10, /* a full TLS record */
    /* GW-3: held replies leave when none has been added for so long, or the first is that old. */
    HELD_PAUSE_MS = 10,
    HELD_MS = 100,
    LOGIN_MS = 5000,  /* GW-12 */
    STALL_MS = 60000, /* GW-8 */
    /* GW-9 */
    GRACE_MS = 2000,
    LEAVE_MS = 4000,
    LINGER_MS = 500,
};

enum state {
    HANDSHAKING,
    SERVING,
    /* Closing a socket that has unread input resets it, which can destroy replies on their way. So
     * input is dropped until the peer closes too, or for a moment. */
    LINGERING,
    /* Nothing is sent or received any more; commands that are under way end first. */
    DEAD,
};

struct interest {
    struct event event;
    bool is_on;
};

struct connection {
    struct session session; /* first, so that the session leads back to the connection */
    struct gateway *gateway;
    struct stream stream;
    struct interest read, write;
    enum state state;
    LIST_ENTRY(connection) holding_link;
    bool is_holding, has_pending;
    uint64_t held_ms;    /* since when it is holding */
    uint64_t sent_ms;    /* when output last moved, or there was none */
    uint64_t leaving_ms; /* since when it is to end at its next pause; 0: it stays */
    uint64_t certificate_until_s;
    uint64_t directory_changes; /* when its certificate was last judged */
};

static void want(struct interest *i, bool on)
{
    if (on != i->is_on && (on ? event_add(&i->event, NULL) : event_del(&i->event)) == 0) {
        i->is_on = on;
    }
}

static void hold(struct connection *c, bool on)
{
    if (on && !c->is_holding) {
        LIST_INSERT_HEAD(&c->gateway->holding, c, holding_link);
        c->held_ms = c->gateway->engine.now_ms;
    } else if (!on && c->is_holding) {
        LIST_REMOVE(c, holding_link);
    }
    c->is_holding = on;
}

/* The commands that have arrived still run, for a client may write and close without reading. */
static void lose(struct connection *c)
{
    if (c->state != DEAD) {
        c->state = DEAD;
        hold(c, false);
        (void)event_del(&c->read.event);
        (void)event_del(&c->write.event);
        stream_close(&c->stream);
        buffer_clear(&c->session.output);
        session_end_input(&c->session);
    }
}

static void drop(struct connection *c, const char *why)
{
    c->gateway->engine.counters.connections_dropped++;
    c->session.complaint = why;
    session_stop(&c->session);
    lose(c);
}

static void linger(struct connection *c)
{
    session_stop(&c->session);
    stream_finish(&c->stream);
    c->state = LINGERING;
    c->sent_ms = c->gateway->engine.now_ms;
    want(&c->write, false);
    want(&c->read, true);
}

/* ---- who is it, GW-13 ---- */

static void vouch_by_certificate(struct connection *c)
{
    X509 *cert = SSL_get0_peer_certificate(c->stream.ssl);
    struct identity_dates dates;
    struct identity_name name;
    struct access rules;
    struct account *a;

    if (cert == NULL || identity_name_of(cert, &name) != OK || !identity_dates_of(cert, &dates)) {
        return;
    }
    c->certificate_until_s = dates.until_s;
    c->directory_changes = c->gateway->directory_changes;
    if (directory_judge(c->gateway, &name, &rules) == NULL) {
        a = account_by_certificate(c->gateway, &name);
        a = a != NULL ? a : directory_account_of(c->gateway, &name);
        if (a != NULL) {
            session_vouch(&c->session, &a->user, &rules);
        }
    }
}

/* GW-30: applies a new access list to the certificate that logged the connection in. */
static bool is_certificate_revoked(struct connection *c)
{
    struct identity_name name;

    if (c->stream.ssl == NULL || c->session.peer_user == NULL ||
        c->directory_changes == c->gateway->directory_changes) {
        return false;
    }
    if (identity_name_of(SSL_get0_peer_certificate(c->stream.ssl), &name) != OK ||
        directory_judge(c->gateway, &name, &c->session.peer_access) != NULL) {
        return true;
    }
    c->directory_changes = c->gateway->directory_changes;
    return false;
}

static void vouch_by_uid(struct connection *c)
{
    uint32_t uid;
    struct account *a = peer_uid(c->stream.fd, &uid) ? account_by_uid(c->gateway, uid) : NULL;

    if (a != NULL) {
        session_vouch(&c->session, &a->user, &(struct access){0});
    }
}

/* ---- bytes ---- */

static void shake_hands(struct connection *c)
{
    const char *why = NULL;
    enum stream_result result = stream_handshake(&c->stream, &why);

    if (result == STREAM_ENDED || result == STREAM_BROKEN) {
        c->gateway->engine.counters.logins_failed += why != NULL;
        c->session.complaint = why;
        linger(c);
        return;
    }
    want(&c->read, result != STREAM_WANTS_WRITE);
    want(&c->write, result == STREAM_WANTS_WRITE);
    if (result == STREAM_DONE) {
        c->state = SERVING;
        c->has_pending = stream_has_pending(&c->stream);
        vouch_by_certificate(c);
    }
}

/* Reads once, so that no client keeps the others waiting. True if bytes came. */
static bool receive(struct connection *c)
{
    static uint8_t input[READ_MAX];
    size_t room = c->state == LINGERING ? READ_MAX : session_room(&c->session), n = 0;
    enum stream_result result;

    if (room == 0) {
        want(&c->read, false);
        return false;
    }
    result = stream_read(&c->stream, (struct mbytes){input, room < READ_MAX ? room : READ_MAX}, &n);
    c->has_pending = result == STREAM_DONE && stream_has_pending(&c->stream);
    if (result == STREAM_BROKEN || (result == STREAM_ENDED && c->state == LINGERING)) {
        lose(c);
    } else if (result == STREAM_ENDED) {
        session_end_input(&c->session);
    } else if (result == STREAM_DONE && c->state == SERVING) {
        session_receive(&c->session, (struct bytes){input, n});
    }
    return result == STREAM_DONE;
}

static void send_output(struct connection *c)
{
    struct session *s = &c->session;
    enum stream_result result = STREAM_DONE;
    size_t n = 0;

    while (buffer_length(&s->output) > 0 &&
           (result = stream_write(&c->stream, buffer_bytes(&s->output), &n)) == STREAM_DONE) {
        buffer_drop(&s->output, n);
        c->sent_ms = s->engine->now_ms;
        if (session_has_backlog(s)) {
            session_wake(s); /* it may have been waiting for room in the output */
        }
    }
    s->is_output_due = false;
    if (result == STREAM_DONE || result == STREAM_WANTS_WRITE) {
        want(&c->write, result == STREAM_WANTS_WRITE);
    } else {
        lose(c);
    }
}

static void on_event(evutil_socket_t fd, short what, void *arg)
{
    struct connection *c = arg;

    (void)fd;
    gateway_awake(c->gateway);
    if (c->state == HANDSHAKING) {
        shake_hands(c);
    } else if ((what & EV_READ) != 0) {
        (void)receive(c);
    } else if (!c->session.memory.failed) {
        send_output(c);
    }
    session_wake(&c->session);
}

void connection_open(struct gateway *g, int fd, const char *peer, bool is_tls)
{
    struct connection *c = calloc(1, sizeof(*c));

    if (c == NULL) {
        (void)close(fd);
        return;
    }
    session_init(&c->session, &g->engine);
    (void)snprintf(c->session.peer, sizeof(c->session.peer), "%s", peer);
    c->gateway = g;
    c->stream = (struct stream){.fd = fd, .ssl = is_tls ? SSL_new(g->tls) : NULL};
    c->state = is_tls ? HANDSHAKING : SERVING;
    c->sent_ms = g->engine.now_ms;
    c->certificate_until_s = UINT64_MAX;
    (void)event_assign(&c->read.event, g->base, fd, EV_READ | EV_PERSIST, on_event, c);
    (void)event_assign(&c->write.event, g->base, fd, EV_WRITE | EV_PERSIST, on_event, c);
    want(&c->read, true);
    if (!c->read.is_on ||
        (is_tls && (c->stream.ssl == NULL || SSL_set_fd(c->stream.ssl, fd) != 1))) {
        drop(c, "out of memory");
    } else if (!is_tls) {
        vouch_by_uid(c);
    }
}

/* ---- a turn ---- */

/* GW-9: a client that finds its connection closed between two commands loses nothing. */
static bool has_finished(struct connection *c)
{
    const struct session *s = &c->session;

    if (buffer_length(&s->output) > 0) {
        return false;
    }
    return session_is_over(s) ||
           (c->leaving_ms != 0 && session_is_quiet(s) && !receive(c) && c->state == SERVING);
}

static void exchange(struct connection *c)
{
    struct session *s = &c->session;

    if (!c->write.is_on && (s->is_output_due || buffer_length(&s->output) >= HELD_MAX)) {
        send_output(c);
    }
    hold(c, !c->write.is_on && buffer_length(&s->output) > 0);
    if (c->state == SERVING && has_finished(c)) {
        linger(c);
    } else if (session_room(s) > 0) {
        want(&c->read, true);
        if (c->has_pending) {
            event_active(&c->read.event, EV_READ, 0);
        }
    }
}

static void serve(struct connection *c)
{
    struct session *s = &c->session;

    session_advance(s);
    if (s->memory.failed && c->state != DEAD) {
        drop(c, "its requests and unread replies take too much memory");
    }
    if (c->state == SERVING) {
        exchange(c);
    } else if (c->state == DEAD && session_is_over(s)) {
        if (s->complaint != NULL) {
            gateway_complain(c->gateway, s->peer, s->complaint);
        }
        session_fini(s);
        free(c);
    } else if (c->state == DEAD && buffer_length(&s->output) > 0) {
        buffer_clear(&s->output);
        session_wake(s);
    }
}

/* GW-8. What dead connections hold is about to be freed, so it costs nobody else a connection. */
static void shed_memory(struct gateway *g)
{
    struct session *s, *largest = NULL;
    size_t living = 0;

    LIST_FOREACH (s, &g->engine.sessions, link) {
        if (((struct connection *)s)->state != DEAD) {
            living += s->memory.used;
            largest = largest == NULL || s->memory.used > largest->memory.used ? s : largest;
        }
    }
    if (largest != NULL && living > g->options.memory_max) {
        drop((struct connection *)largest, "--memory is used up, and it holds the most");
    }
}

static bool is_memory_used_up(const struct gateway *g)
{
    return g->engine.allocator.used - g->engine.memory.used > g->options.memory_max;
}

bool connections_advance(struct gateway *g)
{
    struct session *s;
    bool any = false;

    TAILQ_FOREACH (s, &g->engine.woken, woken_link) {
        if (session_has_backlog(s) && !is_memory_used_up(g)) {
            session_advance(s);
            any = true;
        }
    }
    return any;
}

void connections_serve(struct gateway *g)
{
    struct session *s;

    while ((s = engine_next_woken(&g->engine)) != NULL) {
        serve((struct connection *)s);
        if (is_memory_used_up(g)) {
            shed_memory(g);
        }
    }
}

void connections_release_held(struct gateway *g)
{
    struct connection *c;

    LIST_FOREACH (c, &g->holding, holding_link) {
        if (g->engine.now_ms - c->held_ms >= HELD_MS ||
            g->engine.now_ms - c->session.replied_ms >= HELD_PAUSE_MS) {
            c->session.is_output_due = true;
            session_wake(&c->session);
        }
    }
}

/* ---- time ---- */

static bool is_gone(const struct user *user)
{
    return user != NULL && !account_is_open((const struct account *)user);
}

static void check_leaving(struct connection *c, uint64_t now_ms)
{
    struct session *s = &c->session;

    if (is_gone(s->user) || is_gone(s->peer_user) || is_certificate_revoked(c)) {
        s->last_words = "This user was changed or removed, so connect again";
    } else if ((uint64_t)s->engine->unix_us / 1000000 > c->certificate_until_s) {
        s->last_words = "The client's certificate has expired, so connect again";
    } else if (!c->gateway->is_ending && c->leaving_ms == 0) {
        return;
    }
    c->leaving_ms = c->leaving_ms == 0 ? now_ms : c->leaving_ms;
    if (now_ms - c->leaving_ms > GRACE_MS && s->last_words == NULL) {
        s->last_words = "The gateway is stopping";
    }
    if (now_ms - c->leaving_ms > LEAVE_MS) {
        session_end_input(s);
    }
    session_wake(s);
}

static void check(struct connection *c, uint64_t now_ms)
{
    struct session *s = &c->session;

    if (c->state == LINGERING) {
        if (now_ms - c->sent_ms > LINGER_MS) {
            lose(c);
        }
        return;
    }
    check_leaving(c, now_ms);
    if (c->state == DEAD) {
        return;
    }
    stream_rest(&c->stream);
    if (buffer_length(&s->output) == 0) {
        c->sent_ms = now_ms;
    }
    if (c->state == HANDSHAKING && c->leaving_ms != 0) {
        lose(c);
    } else if (s->user == NULL && s->started_n == 0 && now_ms - s->anonymous_since_ms > LOGIN_MS) {
        drop(c, "it did not log in within 5 s");
    } else if (now_ms - c->sent_ms > STALL_MS || (c->leaving_ms != 0 && c->write.is_on &&
                                                  now_ms - c->leaving_ms > LEAVE_MS + GRACE_MS)) {
        drop(c, "it does not read its replies");
    }
}

void connections_tick(struct gateway *g)
{
    struct session *s;

    LIST_FOREACH (s, &g->engine.sessions, link) {
        check((struct connection *)s, g->engine.now_ms);
    }
}
