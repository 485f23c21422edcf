// SPDX-License-Identifier: Apache-2.0
/* Streams for the control machine: libevent or the rings move bytes, the machine decides. */
#include "daemons/replica/alarms.h"
#include "daemons/replica/disk_health.h"
#include "daemons/replica/leave.h"
#include "daemons/replica/news.h"
#include "daemons/replica/node_watch.h"
#include "daemons/replica/report_queue.h"
#include "daemons/replica/standing.h"
#include "host/net/addr.h"
#include "host/net/streamio.h"
#include "os/clock.h"
#include "trusted/config/explain.h"
#include "trusted/crypto/entropy.h"
#include "trusted/port/port.h"

#include <errno.h>
#include <event2/event.h>
#include <signal.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct server;

struct stream {
    struct stream *next, **prev;
    struct server *server;
    struct streamio_conn *conn;
    uint32_t id;
    uint8_t member; /* while dialing */
    bool dialing;
    bool is_cas; /* the bridge's, and not among the others */
};

struct server {
    struct node *node;
    struct control *control;
    struct event_base *base;
    struct streamio *io;
    struct event *timer, *notify, *term, *interrupt;
    bool is_host_gone; /* split mode: avocado-hostd has ended */
    struct event *marks;
    struct event *news;       /* of the renewal */
    struct stream to_cas;     /* split mode */
    struct identity *renewed; /* in use instead of the one that we started with */
    struct stream *streams;
    struct stream *by_slot[CONTROL_STREAMS_MAX]; /* those that the machine knows */
    struct report_queue askers;
    uint32_t reports_missing;  /* shards that have not answered this round */
    bool is_round;             /* of reports */
    struct event *look, *soon; /* at the reports, without being asked */
    struct standing standing;
    struct leave leave;
    struct alarms alarms;
    struct node_metrics metrics;
    struct explain fenced; /* why we are no member any more; empty: we are */
};

enum { UNSENT_MAX = 4 * CONTROL_MESSAGE_MAX }; /* bytes that wait for one stream's socket */

static const uint64_t HANDSHAKE_TIMEOUT_NS = UINT64_C(5000000000);
static const struct timeval POLL_EVERY = {.tv_sec = 2};
static const struct timeval POLL_GATEWAYS = {.tv_usec = 250000};
static const struct timeval POLL_SOON = {.tv_usec = 10000};
static const struct timeval MARKS_EVERY = {.tv_usec = 100000};
static const uint64_t REDIAL_NS = UINT64_C(200000000);

static void drive(struct server *s);

/* ---- streams ---- */

static struct stream *stream_by_id(const struct server *s, uint32_t id)
{
    struct stream *t = s->by_slot[control_slot(id)];

    return t != NULL && t->id == id ? t : NULL;
}

/* The machine has given it its id. */
static void stream_known(struct stream *t)
{
    t->server->by_slot[control_slot(t->id)] = t;
}

/* Forgets it; its connection is the caller's to close or drop. */
static void stream_free(struct stream *t)
{
    struct stream **known = &t->server->by_slot[control_slot(t->id)];

    *known = *known == t ? NULL : *known;
    *t->prev = t->next;
    if (t->next != NULL) {
        t->next->prev = t->prev;
    }
    free(t);
}

static struct stream *stream_new(struct server *s, struct streamio_conn *conn)
{
    struct stream *t = calloc(1, sizeof(*t));

    if (t == NULL) {
        return NULL;
    }
    *t = (struct stream){.next = s->streams, .prev = &s->streams, .server = s, .conn = conn};
    if (t->next != NULL) {
        t->next->prev = &t->next;
    }
    s->streams = t;
    conn->user = t;
    return t;
}

static bool on_accepted(void *arg, struct streamio_conn *conn)
{
    struct server *s = arg;
    struct stream *t = stream_new(s, conn);

    if (t == NULL) {
        return false;
    }
    if (control_accepted(s->control, clock_now_ns(), &t->id) != OK) {
        stream_free(t);
        return false;
    }
    stream_known(t);
    return true;
}

static void on_connected(void *arg, struct streamio_conn *conn)
{
    struct server *s = arg;
    struct stream *t = conn->user;

    if (t->is_cas) {
        cas_bridge_connected(s->node->options.bridge);
        return;
    }
    t->dialing = false;
    if (control_dialed(s->control, clock_now_ns(), t->member, &t->id) != OK) {
        stream_free(t);
        s->io->ops->drop(conn);
        return;
    }
    stream_known(t);
}

static bool on_received(void *arg, struct streamio_conn *conn, struct bytes b)
{
    struct server *s = arg;
    const struct stream *t = conn->user;

    if (t->is_cas) {
        cas_bridge_received(s->node->options.bridge, b);
        return true;
    }
    control_set_date(s->control, clock_wall_ns() / 1000000);
    control_received(s->control, clock_now_ns(), t->id, b);
    return true;
}

static void on_closed(void *arg, struct streamio_conn *conn)
{
    struct server *s = arg;
    struct stream *t = conn->user;
    struct stream was = *t;

    if (t->is_cas) {
        cas_bridge_closed(s->node->options.bridge);
        return;
    }
    stream_free(t);
    if (was.dialing) {
        control_dial_failed(s->control, clock_now_ns(), was.member);
    } else {
        control_closed(s->control, clock_now_ns(), was.id);
    }
}

static void on_turn(void *arg)
{
    drive(arg);
}

static void dial(struct server *s, uint8_t member)
{
    const struct cluster_member *m = &s->node->cluster.members[member];
    struct streamio_conn *conn = NULL;
    struct abi_addr to;
    struct stream *t;

    if (addr_parse(m->address, m->control_port, &to)) {
        conn = s->io->ops->dial(s->io, &to);
    }
    t = conn == NULL ? NULL : stream_new(s, conn);
    if (t != NULL) {
        t->dialing = true;
        t->member = member;
        return;
    }
    if (conn != NULL) {
        s->io->ops->drop(conn);
    }
    control_dial_failed(s->control, clock_now_ns(), member);
}

/* ---- reports: one round at a time over all shards ---- */

static void start_reports(struct server *s)
{
    if (s->is_round) {
        return;
    }
    s->is_round = true;
    (void)event_add(s->look, &POLL_EVERY); /* A round that somebody asked for serves us, too. */
    s->reports_missing = s->node->shards_n;
    report_queue_begin(&s->askers, s->node);
}

static void on_poll(evutil_socket_t fd, short what, void *arg)
{
    struct server *s = arg;
    struct disk_health *disk = disk_health_of(s->node->options.disk);

    (void)fd;
    (void)what;
    if (disk != NULL && s->is_round) {
        disk_health_check_hang(disk);
    }
    start_reports(s);
}

static void count_peer(void *count, const char *peer)
{
    (void)peer;
    (*(uint32_t *)count)++;
}

static void finish_reports(struct server *s)
{
    s->is_round = false;
    leave_advance(&s->leave, s->node, control_members_up(s->control));
    if (control_gateways(s->control, &s->standing.gateways)) {
        (void)event_add(s->soon, &POLL_GATEWAYS);
    }
    s->standing.clients = control_clients(s->control);
    s->standing.classical_sessions = 0;
    control_each_classical(s->control, count_peer, &s->standing.classical_sessions);
    if (standing_tell(&s->standing, s->node, control_members_up(s->control), s->leave.wants)) {
        (void)event_add(s->soon, &POLL_SOON);
    }
    alarms_check(&s->alarms, s->node);
    node_note_load(s->node);
    report_queue_answer(&s->askers, s->node, s->control);
}

static void on_notify(evutil_socket_t fd, short what, void *arg)
{
    struct server *s = arg;
    uint64_t n;

    (void)what;
    (void)!read(fd, &n, sizeof(n));
    for (uint32_t i = 0; i < s->node->shards_n; i++) {
        struct node_shard *sh = &s->node->shards[i];

        if (shard_report(sh->shard, &sh->report, &sh->host)) {
            s->reports_missing--;
            control_heard(s->control, clock_now_ns(), i, sh->report.heard.places);
            control_unopened(s->control, clock_now_ns(), i, shard_unopened(sh->shard)->places);
        }
    }
    if (s->reports_missing == 0 && s->is_round) {
        finish_reports(s);
        if (s->askers.next != NULL) {
            start_reports(s);
        }
        drive(s);
    }
}

/* ---- actions of the control machine ---- */

/* A peer that asks and never reads must not grow our memory: it loses its stream. */
static void stream_write(struct server *s, struct stream *t, struct bytes b)
{
    if (t->conn->unsent + b.n > UNSENT_MAX || !s->io->ops->write(t->conn, b)) {
        uint32_t id = t->id;

        s->io->ops->drop(t->conn);
        stream_free(t);
        control_closed(s->control, clock_now_ns(), id);
    }
}

static void open_session(struct server *s, struct control_action *a)
{
    struct shard_command c = {.kind = SHARD_SESSION_OPEN,
                              .peer = a->role == ROLE_REPLICA ? REPLICA_PEER_MEMBER
                                                              : REPLICA_PEER_CLIENT,
                              .member = a->member,
                              .shard = a->cluster_shard,
                              .connection = a->stream,
                              .access = a->access,
                              .log_access = a->log_access,
                              .params = a->params};

    node_post(s->node, a->shard, &c);
    wipe(&c, sizeof(c));
    wipe(&a->params, sizeof(a->params));
}

static void act(struct server *s, struct control_action *a)
{
    struct shard_command c = {.kind = SHARD_SESSION_CLOSE, .index = a->index};
    struct stream *t;

    switch (a->kind) {
    case CONTROL_ACT_WRITE:
        t = stream_by_id(s, a->stream);
        if (t != NULL) {
            stream_write(s, t, a->bytes);
        }
        break;
    case CONTROL_ACT_CLOSE:
        t = stream_by_id(s, a->stream);
        if (t != NULL) {
            s->io->ops->close(t->conn);
            stream_free(t);
        }
        break;
    case CONTROL_ACT_DIAL:
        dial(s, a->member);
        break;
    case CONTROL_ACT_SESSION_OPEN:
        open_session(s, a);
        break;
    case CONTROL_ACT_SESSION_CLOSE:
        node_post(s->node, a->shard, &c);
        break;
    case CONTROL_ACT_SESSION_RULES:
        c.kind = SHARD_SESSION_RULES;
        c.access = a->access;
        c.log_access = a->log_access;
        node_post(s->node, a->shard, &c);
        break;
    case CONTROL_ACT_RECONFIGURE:
        s->node->cluster = *control_cluster(s->control);
        s->node->self = control_self(s->control);
        node_reconfigure(s->node);
        (void)event_add(s->soon, &POLL_SOON);
        break;
    case CONTROL_ACT_FENCED:
        node_log("error", "%s", a->why.text);
        s->fenced = a->why;
        (void)event_base_loopbreak(s->base);
        break;
    case CONTROL_ACT_REPORT:
        report_queue_add(&s->askers, a);
        start_reports(s);
        break;
    case CONTROL_ACT_LOG:
        t = stream_by_id(s, a->stream);
        node_log_control(a, t == NULL ? NULL : &t->conn->from);
        break;
    }
}

/* Does what the machine asks for, then sets the timer to its next deadline. */
static void drive(struct server *s)
{
    struct control_action a;
    struct timeval in;
    uint64_t at, now;

    while (control_next(s->control, &a)) {
        act(s, &a);
    }
    at = control_deadline(s->control);
    if (at == UINT64_MAX) {
        (void)evtimer_del(s->timer);
        return;
    }
    now = clock_now_ns();
    at = at > now ? at - now : 0;
    in = (struct timeval){.tv_sec = (time_t)(at / 1000000000U),
                          .tv_usec = (suseconds_t)(at % 1000000000U / 1000 + 1)};
    (void)evtimer_add(s->timer, &in);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    struct server *s = arg;

    (void)fd;
    (void)what;
    control_tick(s->control, clock_now_ns());
    drive(s);
}

/* DUR-6: members witness each other's marks, also while the CAS is away. */
static void on_marks(evutil_socket_t fd, short what, void *arg)
{
    struct server *s = arg;

    (void)fd;
    (void)what;
    control_tell_mark(s->control,
                      disk_exchange_marks(s->node->options.disk, control_marks(s->control)));
    drive(s);
}

static void on_signal(evutil_socket_t sig, short what, void *arg)
{
    struct server *s = arg;

    (void)what;
    leave_begin(&s->leave, s->node, (int)sig);
}

static void on_news(evutil_socket_t fd, short what, void *arg)
{
    struct server *s = arg;
    const uint64_t former_log_size = s->node->log_size;

    (void)fd;
    (void)what;
    news_take(s->node->options.renewal, s->control, &s->renewed, &s->node->log_size);
    if (s->node->log_size != former_log_size) { /* Each round tells the shards that size. */
        start_reports(s);
    }
    (void)event_add(s->soon, &POLL_SOON);
    drive(s);
}

/* ---- life ---- */

static void on_host_gone(void *arg)
{
    struct server *s = arg;

    s->is_host_gone = true;
    (void)event_base_loopbreak(s->base);
}

static enum err open_streams(struct server *s, struct explain *why)
{
    const struct cluster_member *m = &s->node->cluster.members[s->node->self];
    const struct streamio_handler handler = {.arg = s,
                                             .accepted = on_accepted,
                                             .connected = on_connected,
                                             .received = on_received,
                                             .closed = on_closed,
                                             .turn = on_turn,
                                             .gone = on_host_gone};

    if (s->node->rings != NULL) {
        TRY(streamio_ring_open(s->base, &handler, s->node->rings, &s->io));
        s->to_cas.is_cas = true;
        return cas_bridge_serve(s->node->options.bridge, s->base, s->io, &s->to_cas);
    }
    if (streamio_tcp_open(s->base, &handler, node_listen_address(s->node),
                          node_listen_port(s->node, m->control_port), &s->io) != OK) {
        explain(why, "cannot listen on TCP %s:%u: %s; free the port or configure another",
                node_listen_address(s->node), node_listen_port(s->node, m->control_port),
                strerror(errno));
        return ERR_IO;
    }
    return OK;
}

/* Split mode has few descriptors, and Gramine's epoll costs two more exits for each wake. */
static struct event_base *new_base(const struct node *n)
{
    struct event_config *config = event_config_new();
    struct event_base *base = NULL;

    if (config != NULL) {
        if (n->rings == NULL || event_config_avoid_method(config, "epoll") == 0) {
            base = event_base_new_with_config(config);
        }
        event_config_free(config);
    }
    return base;
}

static enum err open_events(struct server *s, struct explain *why)
{
    explain(why, "cannot start the event loop");
    s->base = new_base(s->node);
    if (s->base == NULL) {
        return ERR_IO;
    }
    TRY(open_streams(s, why));
    s->timer = evtimer_new(s->base, on_timer, s);
    s->notify = event_new(s->base, s->node->notify_fd, EV_READ | EV_PERSIST, on_notify, s);
    s->term = evsignal_new(s->base, SIGTERM, on_signal, s);
    s->interrupt = evsignal_new(s->base, SIGINT, on_signal, s);
    s->look = event_new(s->base, -1, EV_PERSIST, on_poll, s);
    s->leave.base = s->base;
    s->leave.look = event_new(s->base, -1, EV_PERSIST, on_poll, s);
    s->soon = event_new(s->base, -1, 0, on_poll, s);
    s->marks = event_new(s->base, -1, EV_PERSIST, on_marks, s);
    if (s->marks == NULL ||
        (disk_is_in_use(s->node->options.disk) && event_add(s->marks, &MARKS_EVERY) != 0)) {
        return ERR_IO;
    }
    s->news =
        event_new(s->base, renewal_fd(s->node->options.renewal), EV_READ | EV_PERSIST, on_news, s);
    if (s->news == NULL || event_add(s->news, NULL) != 0 || s->soon == NULL ||
        event_add(s->soon, &POLL_SOON) != 0 || s->look == NULL || s->leave.look == NULL ||
        event_add(s->look, &POLL_EVERY) != 0 || s->timer == NULL || s->notify == NULL ||
        s->term == NULL || s->interrupt == NULL || event_add(s->notify, NULL) != 0 ||
        evsignal_add(s->term, NULL) != 0 || evsignal_add(s->interrupt, NULL) != 0) {
        return ERR_IO;
    }
    return OK;
}

static void close_events(struct server *s)
{
    struct event *events[] = {s->timer, s->notify, s->term,       s->interrupt, s->news,
                              s->look,  s->soon,   s->leave.look, s->marks};

    cas_bridge_leave(s->node->options.bridge);
    if (s->io != NULL) {
        s->io->ops->free(s->io);
    }
    while (s->streams != NULL) {
        stream_free(s->streams); /* takes it off the list. NOLINT */
    }
    for (size_t i = 0; i < countof(events); i++) {
        if (events[i] != NULL) {
            event_free(events[i]);
        }
    }
    if (s->base != NULL) {
        event_base_free(s->base);
    }
    report_queue_free(&s->askers);
}

/* In split mode there is no way back from here: only what is open already can be used. An enclave
 * has no filter: its calls go to Gramine, and the manifest limits them. */
static enum err shut_in(const struct node *n, struct explain *why)
{
    if (n->rings != NULL && !n->rings->is_enclave && !port_sandbox()) {
        explain(why, "cannot give up system calls: %s; the kernel must have seccomp filters",
                strerror(errno));
        return ERR_IO;
    }
    return OK;
}

enum err node_serve(struct node *n, struct explain *why)
{
    struct server s = {.node = n};
    struct control_config config = {.cluster = &n->cluster,
                                    .config = n->options.config->text,
                                    .config_sig = n->options.config->sig,
                                    .ca_pem = n->options.config->ca_pem,
                                    .identity = n->options.identity,
                                    .handshake_timeout_ns = HANDSHAKE_TIMEOUT_NS,
                                    .redial_ns = REDIAL_NS,
                                    .index_key = n->ports.index_key,
                                    .port_bits = worker_ports_index_bits(&n->ports)};
    enum err err = open_events(&s, why);

    entropy_fill(config.boot, sizeof(config.boot));
    if (err == OK) {
        err = control_init(&config, &s.control, why);
    }
    if (err == OK) {
        err = shut_in(n, why);
    }
    if (err == OK) {
        const struct cluster_member *m = &n->cluster.members[n->self];

        node_metrics_open(&s.metrics, s.base, n, s.control);
        node_log("info", "ready: node %u listens on %s, TCP %u and UDP %u-%u", m->node,
                 node_listen_address(n), node_listen_port(n, m->control_port), n->ports.port,
                 n->ports.port + (n->ports.is_shared ? 0 : n->shards_n - 1));
        control_tick(s.control, clock_now_ns());
        drive(&s);
        (void)event_base_dispatch(s.base);
        if (s.is_host_gone) {
            explain(why, "avocado-hostd has ended, and with it every way to reach anybody");
            err = ERR_IO;
        } else if (s.fenced.text[0] != '\0') {
            *why = s.fenced;
            err = ERR_POLICY;
        }
    }
    node_metrics_close(&s.metrics);
    close_events(&s);
    control_fini(s.control);
    identity_free(s.renewed);
    return err;
}
