// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/connection.h"

#include "gateway/commands/server/audit.h"
#include "gateway/engine/admission.h"
#include "gateway/engine/group.h"
#include "gateway/engine/leftovers.h"
#include "gateway/resp/word.h"
#include "gateway/server/account.h"
#include "gateway/server/connection_internal.h"
#include "gateway/server/post_quantum.h"
#include "gateway/server/threads.h"
#include "os/address.h"
#include "os/log.h"
#include "trusted/crypto/key_exchange.h"

#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

enum {
    HELD_MAX = 16 << 10, /* a full TLS record */
    /* GW-3: held replies leave when none has been added for so long, or the first is that old. */
    HELD_PAUSE_MS = 10,
    HELD_MS = 100,
    /* GW-8 */
    STALL_MS = 60000,
    JAM_MS = 3000,
    STALL_WITH_WAITERS_MS = 10000,
    SERVE_US = 2000, /* GW-55 */
    /* GW-9 */
    GRACE_MS = 2000,
    LEAVE_MS = 4000,
    LINGER_MS = 500,
    HANDOVER_MS = 1000, /* GW-51 */
};

void connection_hold(struct connection *c, bool on)
{
    if (on && !c->is_holding) {
        LIST_INSERT_HEAD(&c->gateway->holding, c, holding_link);
        c->held_ms = c->gateway->engine.now_ms;
    } else if (!on && c->is_holding) {
        LIST_REMOVE(c, holding_link);
    }
    c->is_holding = on;
}

static void drop_output(struct connection *c)
{
    buffer_clear(&c->session.output);
    blocks_clear(&c->session.backlog);
    if (c->is_closed) { /* Until then an I/O thread may read it. */
        buffer_clear(&c->session.sending);
    }
}

/* Clients that have closed their connections earlier come first. */
static void note_end(struct connection *c)
{
    struct session *s = &c->session;

    if (c->presence.has_ended) {
        return;
    }
    c->presence.has_ended = true;
    session_end_input(s);
    if (!session_is_quiet(s) && c->hangup.is_watched) {
        hangups_check(c->gateway);
    }
    presence_note_leaving(s, &c->socket.stream);
    hangups_forget(c);
}

static void lose(struct connection *c)
{
    if (c->state != DEAD) {
        note_end(c);
        c->state = DEAD;
        connection_hold(c, false);
        io_close(&c->socket);
        drop_output(c);
        session_wake(&c->session);
    }
}

static void drop(struct connection *c, const char *why)
{
    c->gateway->engine.counters.connections_dropped++;
    c->session.complaint = why;
    session_dismiss(&c->session);
    lose(c);
}

/* Unlike other complaints, each of these is logged: nobody can cause one without a login. */
static void drop_slow_subscriber(struct connection *c)
{
    const struct session *s = &c->session;
    const struct bytes name = buffer_length(&s->name) > 0 ? buffer_bytes(&s->name) : word_of("");

    node_log(
        "warning",
        "closed slow subscriber id=%llu addr=%s name=%.*s user=%s, which was %zu KiB behind: %s",
        (unsigned long long)s->id, s->peer, WORD_QUOTE(name), s->user == NULL ? "" : s->user->name,
        (session_unsent(s) + s->held.length) >> 10, s->complaint);
    drop(c, NULL);
}

static void linger(struct connection *c)
{
    session_stop(&c->session);
    c->state = LINGERING;
    c->moved_ms = c->gateway->engine.now_ms;
    c->has_peer_ended = false; /* That may have been the end of TLS only. */
    io_finish(&c->socket);
}

/* ---- bytes ---- */

static void take_handshake(struct connection *c, const struct io_report *r)
{
    c->certificate.x509 = r->certificate;
    if (c->state != HANDSHAKING) {
        return;
    }
    if (r->is_established) {
        c->state = SERVING;
        c->is_classical = r->is_classical;
        c->gateway->engine.counters.connections_classical += c->is_classical;
        peer_certificate_vouch(&c->certificate, c->gateway, &c->session);
    } else {
        c->gateway->engine.counters.logins_failed += r->refusal != NULL;
        c->session.complaint = r->refusal;
        c->is_refused = true;
        if (r->refusal != NULL) {
            audit_note_handshake(&c->session, "", r->has_bad_certificate);
        }
    }
}

void connection_report(struct io_socket *socket, const struct io_report *r)
{
    struct connection *c = (void *)((char *)socket - offsetof(struct connection, socket));
    struct session *s = &c->session;
    const bool has_read = r->input.n > 0 || r->is_drained;

    gateway_awake(c->gateway);
    if (r->has_handshake_ended) {
        take_handshake(c, r);
    }
    if (r->input.n > 0 && !s->has_input_ended) {
        session_receive(s, r->input);
        c->gateway->has_new_input = true;
        if (s->engine->group != NULL) {
            connection_note_request(c, r->input.n);
        }
    }
    if (r->written > 0) {
        buffer_drop(&s->sending, r->written);
        s->engine->counters.bytes_sent += r->written;
        c->written_ms = s->engine->now_ms;
    }
    if (c->state == SERVING && r->input.n + r->written > 0) {
        c->moved_ms = s->engine->now_ms;
    }
    if (r->has_input_ended || r->is_broken) {
        note_end(c);
    }
    c->is_reading &= !has_read;
    c->is_drained |= r->is_drained;
    c->has_peer_ended |= r->has_input_ended;
    c->is_broken |= r->is_broken;
    c->is_closed |= r->is_closed;
    /* Mostly a write is the end of the matter. */
    if (r->written == 0 || has_read || r->is_broken || r->has_handshake_ended ||
        session_unsent(s) > 0 || session_has_backlog(s) || session_awaits_reader(s) ||
        s->has_input_ended || c->leaving_ms != 0) {
        session_wake(s);
    }
}

static void describe_socket(const struct gateway *g, struct session *s, const struct stream *stream,
                            const char *peer)
{
    char text[ADDRESS_TEXT];
    struct address local;
    const bool is_ip = stream_local_address(stream, &local) && local.any.sa_family != AF_UNIX;

    s->fd = stream->fd;
    s->is_at_sentinel_port = is_ip && address_port(&local) == g->options.sentinel_port;
    (void)snprintf(s->peer, sizeof(s->peer), "%s", peer);
    (void)snprintf(s->local_address, sizeof(s->local_address), "%.*s", SESSION_PEER_MAX - 1,
                   is_ip ? address_format(&local, text) : "unix:0");
}

void connection_open(struct gateway *g, struct stream stream, const char *peer,
                     enum connection_kind kind, bool is_surplus, struct bytes input)
{
    const bool is_tls = kind == CONNECTION_TLS;
    struct connection *c = calloc(1, sizeof(*c));

    if (c == NULL || (is_tls && !stream_begin_tls(&stream, g->tls))) {
        g->engine.counters.connections_refused++;
        gateway_complain(g, peer, "out of memory");
        stream_close(&stream);
        free(c);
        return;
    }
    if (is_tls) {
        post_quantum_restrict(g, stream.ssl);
    }
    session_init(&c->session, &g->engine);
    describe_socket(g, &c->session, &stream, peer);
    c->gateway = g;
    c->is_surplus = is_surplus;
    g->surplus_n += c->is_surplus;
    c->state = is_tls ? HANDSHAKING : SERVING;
    c->moved_ms = g->engine.now_ms;
    c->certificate.until_s = UINT64_MAX;
    if (kind == CONNECTION_LOCAL || kind == CONNECTION_OPEN) {
        accounts_vouch_by_uid(g, &c->session, stream.fd, kind == CONNECTION_OPEN);
    }
    c->presence = (struct presence){.keepalive_s = g->engine.copied.tcp_keepalive_s};
    hangups_watch(c, stream.fd);
    stream_keep_alive(&stream, c->presence.keepalive_s);
    if (input.n > 0) {
        session_receive(&c->session, input);
        g->has_new_input = true;
    }
    io_open(&c->socket, g->io, threads_choose_io(g), stream);
    session_wake(&c->session);
}

/* ---- a turn ---- */

static void send_output(struct connection *c)
{
    struct session *s = &c->session;

    if (buffer_length(&s->sending) == 0) {
        if (s->backlog.length > 0) {
            blocks_pop(&s->backlog, &s->sending);
        } else if (s->is_output_due || buffer_length(&s->output) >= HELD_MAX) {
            buffer_move(&s->sending, &s->output);
            s->is_output_due = false;
        }
        if (buffer_length(&s->sending) > 0) {
            io_write(&c->socket, buffer_bytes(&s->sending));
        }
    }
    if (buffer_length(&s->output) >= HELD_MAX) {
        blocks_push(&s->backlog, &s->output);
    }
    connection_hold(c, buffer_length(&s->sending) == 0 && buffer_length(&s->output) > 0);
}

/* Input behind the session's end is dropped, so that a client that is still writing gets to read
 * why it has ended. */
static void receive(struct connection *c)
{
    if (!c->is_reading && !c->has_peer_ended) {
        const size_t room = c->session.has_input_ended ? IO_READ_MAX : session_room(&c->session);

        c->is_reading = room > 0;
        if (c->is_reading) {
            io_read(&c->socket, room);
        }
    }
}

/* GW-51: a busy client must see the end of its connection before it sends its next command. So the
 * end goes into one packet with a reply, and otherwise waits until the client is idle. */
static bool prepare_handover(struct connection *c)
{
    const struct session *s = &c->session;
    bool is_last;

    if (!c->gateway->options.reuses_port || c->leaving_ms == 0) {
        return true;
    }
    is_last =
        session_is_quiet(s) &&
        (s->last_words != NULL || (!s->transaction.is_open && s->transaction.multi.watches_n == 0));
    io_cork(&c->socket, is_last);
    c->is_last_reply_corked = is_last && (c->is_last_reply_corked || buffer_length(&s->output) > 0);
    return c->is_last_reply_corked || (is_last && s->engine->now_ms - s->replied_ms >= HANDOVER_MS);
}

/* GW-9: a client that finds its connection closed between two commands loses nothing. */
static void exchange(struct connection *c)
{
    const struct session *s = &c->session;
    const bool is_drained = c->is_drained;
    bool may_leave = prepare_handover(c);

    c->is_drained = false;
    send_output(c);
    may_leave &= c->leaving_ms != 0 && session_unsent(s) == 0 && session_is_quiet(s);
    if ((session_is_over(s) && session_unsent(s) == 0) || (may_leave && is_drained)) {
        linger(c);
    }
    receive(c);
    if (may_leave && c->state == SERVING) {
        io_probe(&c->socket);
    }
}

static void bury(struct connection *c)
{
    struct session *s = &c->session;
    const bool had_output = session_unsent(s) > 0;

    drop_output(c);
    if (c->is_closed && session_is_over(s) && engine_is_extra(s->engine)) {
        session_plan_move(s, &c->gateway->main->engine); /* That one counts the connections. */
    } else if (c->is_closed && session_is_over(s)) {
        if (s->complaint != NULL) {
            gateway_complain(c->gateway, s->peer, s->complaint);
        }
        c->gateway->surplus_n -= c->is_surplus;
        c->gateway->engine.counters.connections_classical -= c->is_classical;
        session_fini(s);
        X509_free(c->certificate.x509);
        free(c);
    } else if (had_output && session_unsent(s) == 0) {
        session_wake(s);
    }
}

/* GW-56: a connection beyond the limit stays if its user has no more than half of the limit. */
static void judge_surplus(struct connection *c)
{
    struct gateway *g = c->gateway;
    struct session *s = &c->session;
    struct call *call;

    if (g->engine.counters.connections - g->surplus_n < g->options.connections_max) {
        c->is_surplus = false;
        g->surplus_n--;
    }
    if (!c->is_surplus || s->user == NULL || s->user == c->judged_user) {
        return;
    }
    c->judged_user = s->user;
    if (s->user->connections_n > (g->options.connections_max + 1) / 2) {
        g->engine.counters.connections_refused++;
        s->complaint = CONNECTION_LIMIT_COMPLAINT;
        session_stop(s);
        STAILQ_FOREACH (call, &s->calls, link) { /* The error answers its login. */
            call->is_silent = true;
        }
        buffer_append(&s->output, word_of(CONNECTION_LIMIT_REPLY));
        s->is_output_due = true;
    }
}

static void serve(struct connection *c)
{
    struct session *s = &c->session;

    if (c->is_broken || (c->has_peer_ended && c->state == LINGERING)) {
        lose(c);
    }
    if (c->is_surplus && c->state == SERVING) {
        judge_surplus(c);
    }
    session_advance(s);
    if (s->is_killed && !s->leftover.is_dismissed) {
        session_dismiss(s);
        lose(c);
    } else if (c->state == SERVING && !s->memory.failed) {
        exchange(c);
    } else if (c->state == HANDSHAKING && c->is_refused) {
        linger(c);
    }
    if (s->lag.is_too_slow && c->state != DEAD) {
        drop_slow_subscriber(c);
    } else if (s->memory.failed && c->state != DEAD) {
        drop(c, "its requests and unread replies take too much memory");
    }
    if (c->state == LINGERING) {
        receive(c);
    } else if (c->state == DEAD) {
        bury(c);
    }
}

bool connections_advance(struct gateway *g)
{
    struct session *s;
    bool any = false;

    TAILQ_FOREACH (s, &g->engine.woken, woken_link) {
        if (session_has_backlog(s) && !s->step_wait.is_queued) {
            session_advance(s);
            any = true;
        }
    }
    return any;
}

/* Those for which there is no time stay woken, in their order. */
void connections_serve(struct gateway *g)
{
    enum { PER_CLOCK_READ = 8 };
    uint64_t began_us = 0;
    struct session *s;

    for (size_t n = 1; (s = engine_next_woken(&g->engine)) != NULL; n++) {
        serve((struct connection *)s);
        if (n == 1 && !TAILQ_EMPTY(&g->engine.woken)) {
            began_us = g->engine.clock_us();
        } else if (n % PER_CLOCK_READ == 0 && g->engine.clock_us() - began_us > SERVE_US) {
            break;
        }
    }
    io_limit_reads(g->io, memory_is_short(&g->engine) ? SMALL_BYTES : IO_READ_MAX);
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
    return user != NULL &&
           !account_is_open(
               (const struct account *)(user->original != NULL ? user->original : user));
}

static void check_leaving(struct connection *c, uint64_t now_ms)
{
    struct session *s = &c->session;
    struct gateway *g = c->gateway->main;
    /* GW-51: a new connection gets the time to log in and to send its first command. */
    const bool is_spared = c->gateway->options.reuses_port && now_ms - s->began_ms < HANDOVER_MS;

    if (g->is_behind && (s->user != NULL || s->peer_user != NULL)) {
        s->last_words = "This gateway has missed a change of access rights, so connect to another";
    } else if (is_gone(s->user) || is_gone(s->peer_user) ||
               peer_certificate_is_revoked(&c->certificate, g, s)) {
        s->last_words = "This user was changed or removed, so connect again";
    } else if ((uint64_t)s->engine->unix_us / 1000000 > c->certificate.until_s) {
        s->last_words = "The client's certificate has expired, so connect again";
    } else if ((!g->is_ending || is_spared) && c->leaving_ms == 0) {
        return;
    }
    c->leaving_ms = c->leaving_ms == 0 ? now_ms : c->leaving_ms;
    /* GW-51: workers ask again after a timeout, but many of them end after an error. */
    if (c->gateway->options.reuses_port && s->last_words == NULL) {
        s->wait_end = WAIT_TIMED_OUT;
    }
    if (now_ms - c->leaving_ms > GRACE_MS && s->last_words == NULL) {
        s->last_words = "The gateway is stopping";
    }
    if (now_ms - c->leaving_ms > LEAVE_MS) {
        session_end_input(s);
    }
    session_wake(s);
}

/* As in Redis, clients that wait for messages or for a reply are not idle. */
static bool has_been_idle_too_long(const struct connection *c)
{
    const struct session *s = &c->session;
    const uint64_t last_ms = MAX(MAX(s->heard_ms, s->replied_ms), c->written_ms);

    return s->engine->copied.idle_timeout_s != 0 &&
           s->engine->now_ms - last_ms > s->engine->copied.idle_timeout_s * UINT64_C(1000) &&
           s->calls_n == 0 && !s->request_wait.is_queued && session_unsent(s) == 0 &&
           LIST_EMPTY(&s->subscriptions) && !s->is_monitor;
}

/* GW-8: whether it keeps others from memory, and has not used its own for a while. */
static bool blocks_others(const struct connection *c, uint64_t now_ms)
{
    const struct session *s = &c->session;

    return admission_lacks_memory(s->engine) &&
           ((session_unsent(s) > SMALL_BYTES && now_ms - c->moved_ms > STALL_WITH_WAITERS_MS) ||
            session_upload_pause_ms(s) > STALL_WITH_WAITERS_MS);
}

static void check(struct connection *c, uint64_t now_ms)
{
    struct session *s = &c->session;

    if (c->state == LINGERING) {
        if (now_ms - c->moved_ms > LINGER_MS) {
            lose(c);
        }
        return;
    }
    /* Its certificate may belong to a user whom the CAS has named only since the handshake. */
    if (c->certificate.awaits_users && !s->engine->lacks_users && s->user == NULL &&
        s->calls_n == 0) {
        peer_certificate_vouch(&c->certificate, c->gateway, &c->session);
    }
    check_leaving(c, now_ms);
    if (c->state == DEAD) {
        return;
    }
    if (session_unsent(s) == 0) {
        c->moved_ms = now_ms;
    } else {
        session_wake(s); /* It may wait for memory that others have freed. */
    }
    if (!c->is_reading && session_reads_on(s)) {
        session_wake(s);
    }
    if (s->user == NULL && io_was_kept_waiting(&c->socket)) {
        s->anonymous_since_ms = now_ms;
    }
    if (c->state == HANDSHAKING && c->leaving_ms != 0) {
        lose(c);
    } else if (!presence_check(&c->presence, s, &c->socket.stream)) {
        c->gateway->engine.counters.connections_dropped++;
        s->complaint = "its machine stopped answering while its commands waited";
        lose(c);
    } else if (c->is_classical && c->gateway->main->post_quantum == REQUIREMENT_ON) {
        drop(c, KEY_EXCHANGE_REQUIRED);
    } else if (s->user == NULL && s->started_n == 0 &&
               now_ms - s->anonymous_since_ms >
                   s->engine->options->login_timeout_s * UINT64_C(1000)) {
        drop(c, "it did not log in within --login-timeout"); /* GW-12 */
    } else if (now_ms - c->moved_ms > STALL_MS ||
               (c->leaving_ms != 0 && buffer_length(&s->sending) > 0 &&
                now_ms - c->leaving_ms > LEAVE_MS + GRACE_MS)) {
        drop(c, "it does not read its replies");
    } else if (blocks_others(c, now_ms)) {
        drop(c, "it has neither read nor sent for 10 s, while others wait for its memory");
    } else if (now_ms - c->moved_ms > JAM_MS && session_is_jammed(s)) {
        c->gateway->engine.counters.connections_dropped++;
        session_refuse_rest(s);
    } else if (c->state == SERVING && has_been_idle_too_long(c)) {
        c->gateway->engine.counters.connections_timed_out++;
        linger(c);
        session_wake(s);
    }
}

void connections_tick(struct gateway *g)
{
    struct session *s = NULL;

    threads_pause(g);
    while ((s = group_next_session(&g->engine, s)) != NULL) {
        check((struct connection *)s, s->engine->now_ms);
    }
}
