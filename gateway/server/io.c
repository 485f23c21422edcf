// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/io.h"

#include "common/check.h"
#include "gateway/server/io_internal.h"
#include "os/clock.h"

#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

enum {
    REST_US = 500000,
    /* GW-55: the time that a turn has for handshakes, and for reads and writes. */
    HANDSHAKES_NS = 1000000,
    TRANSFERS_NS = 2000000,
};

/* It spins for a moment before it sleeps, which would be an exit from an enclave. */
static const pthread_mutex_t brief_lock = PTHREAD_ADAPTIVE_MUTEX_INITIALIZER_NP;

/* ---- mail ---- */

static void mail_init(struct mail *m)
{
    STAILQ_INIT(&m->orders);
    STAILQ_INIT(&m->reports);
}

static bool mail_is_empty(const struct mail *m)
{
    return STAILQ_EMPTY(&m->orders) && STAILQ_EMPTY(&m->reports);
}

static void mail_move(struct mail *to, struct mail *from)
{
    STAILQ_CONCAT(&to->orders, &from->orders);
    STAILQ_CONCAT(&to->reports, &from->reports);
}

struct mail *io_outbox(struct io_thread *from, struct io_thread *to)
{
    from->has_mail_to_send = true;
    from->outboxes[to->index].to = to;
    return &from->outboxes[to->index].mail;
}

void io_ring(struct io_thread *t)
{
    if (t->rings == NULL || rings_call(t->rings)) {
        (void)eventfd_write(t->bell_fd, 1);
    }
}

static void send_mail(struct outbox *box)
{
    struct io_thread *to = box->to;
    bool was_waiting;

    box->to = NULL;
    (void)pthread_mutex_lock(&to->lock);
    mail_move(&to->inbox, &box->mail);
    was_waiting = to->is_waiting;
    to->is_waiting = false;
    (void)pthread_mutex_unlock(&to->lock);
    if (was_waiting) {
        io_ring(to);
    }
}

void io_flush(struct io_thread *t)
{
    for (size_t i = 0; t->has_mail_to_send && i < GATEWAY_THREADS_MAX; i++) {
        if (t->outboxes[i].to != NULL) {
            send_mail(&t->outboxes[i]);
        }
    }
    t->has_mail_to_send = false;
}

static void take_orders(struct io_socket *s)
{
    struct io_orders orders;

    lock(s);
    s->is_ordered = false;
    orders = s->orders;
    s->orders = (struct io_orders){0};
    unlock(s);
    io_obey(s, &orders);
}

static void take_report(const struct io_thread *t, struct io_socket *s)
{
    struct io_report r;

    lock(s);
    s->is_reported = false;
    r = s->report;
    s->report = (struct io_report){0};
    unlock(s);
    t->hooks.report(s, &r);
    free((void *)(uintptr_t)r.input.p);
}

bool io_take_mail(struct io_thread *t)
{
    struct io_socket *s;
    struct mail mail;

    mail_init(&mail);
    (void)pthread_mutex_lock(&t->lock);
    mail_move(&mail, &t->inbox);
    t->is_waiting = false;
    (void)pthread_mutex_unlock(&t->lock);
    if (mail_is_empty(&mail)) {
        return false;
    }
    if (t->turn.began_ns == 0) {
        t->turn.began_ns = clock_now_ns();
    }
    while ((s = STAILQ_FIRST(&mail.orders)) != NULL) {
        STAILQ_REMOVE_HEAD(&mail.orders, ordered_link);
        take_orders(s);
    }
    while ((s = STAILQ_FIRST(&mail.reports)) != NULL) {
        STAILQ_REMOVE_HEAD(&mail.reports, reported_link);
        take_report(t, s);
    }
    return true;
}

/* ---- turns ---- */

bool io_begin_wait(struct io_thread *t)
{
    bool may_wait = true;

    if (t->bell != NULL) {
        (void)pthread_mutex_lock(&t->lock);
        t->is_waiting = may_wait = mail_is_empty(&t->inbox);
        (void)pthread_mutex_unlock(&t->lock);
    }
    return may_wait;
}

bool io_end_wait(struct io_thread *t)
{
    if (t->bell != NULL) {
        (void)io_take_mail(t);
    }
    return io_serve_backlogs(t);
}

struct io_turn io_take_turn(struct io_thread *t)
{
    const struct io_turn turn = t->turn;

    t->turn = (struct io_turn){0};
    return turn;
}

/* ---- orders ---- */

static void order(struct io_socket *s, struct io_orders o)
{
    if (is_direct(s)) {
        io_obey(s, &o);
        return;
    }
    lock(s);
    s->orders.open |= o.open;
    s->orders.output = o.output.n > 0 ? o.output : s->orders.output;
    s->orders.finish |= o.finish;
    s->orders.resume |= o.resume;
    s->orders.probe |= o.probe;
    s->orders.close |= o.close;
    s->orders.sets_cork |= o.sets_cork;
    s->orders.cork = o.sets_cork ? o.cork : s->orders.cork;
    if (!s->is_ordered) {
        s->is_ordered = true;
        STAILQ_INSERT_TAIL(&io_outbox(s->owner, s->thread)->orders, s, ordered_link);
    }
    unlock(s);
}

void io_open(struct io_socket *s, struct io_thread *owner, struct io_thread *thread,
             struct stream stream)
{
    s->owner = owner;
    s->thread = thread;
    s->stream = stream;
    s->lock = brief_lock;
    atomic_fetch_add(&thread->sockets_n, 1);
    order(s, (struct io_orders){.open = true});
}

/* A socket that is watched finds the room by itself, which saves waking its thread. */
void io_read(struct io_socket *s, size_t room)
{
    bool was_paused;

    lock(s);
    s->granted = room < IO_READ_MAX ? room : IO_READ_MAX;
    was_paused = s->is_paused;
    s->is_paused = false;
    unlock(s);
    if (was_paused) {
        order(s, (struct io_orders){.resume = true});
    }
}

bool io_was_kept_waiting(struct io_socket *s)
{
    bool was_late;

    lock(s);
    was_late = s->is_handshake_late;
    s->is_handshake_late = s->is_handshake_queued;
    unlock(s);
    return was_late;
}

void io_probe(struct io_socket *s)
{
    order(s, (struct io_orders){.probe = true});
}

void io_write(struct io_socket *s, struct bytes output)
{
    order(s, (struct io_orders){.output = output});
}

void io_cork(struct io_socket *s, bool on)
{
    order(s, (struct io_orders){.sets_cork = true, .cork = on});
}

void io_finish(struct io_socket *s)
{
    order(s, (struct io_orders){.finish = true});
}

void io_close(struct io_socket *s)
{
    order(s, (struct io_orders){.close = true});
}

void io_limit_reads(struct io_thread *owner, size_t bytes)
{
    if (atomic_load_explicit(&owner->read_max, memory_order_relaxed) != bytes) {
        atomic_store_explicit(&owner->read_max, bytes, memory_order_relaxed);
    }
}

/* ---- moves ---- */

bool io_can_move(const struct io_socket *s)
{
    return !s->is_handshaking && !s->is_closed;
}

unsigned io_thread_index(const struct io_socket *s)
{
    return s->thread->index;
}

void io_move(struct io_socket *s, struct io_thread *thread)
{
    CHECK(io_can_move(s) && !s->is_ordered && !s->is_reported);
    atomic_fetch_sub(&s->thread->sockets_n, 1);
    atomic_fetch_add(&thread->sockets_n, 1);
    io_change_thread(s, thread);
}

void io_set_owner(struct io_socket *s, struct io_thread *owner)
{
    CHECK(!s->is_ordered && !s->is_reported);
    s->owner = owner;
}

/* ---- threads ---- */

static void on_bell(evutil_socket_t fd, short what, void *arg)
{
    const struct io_thread *t = arg;

    (void)what;
    (void)eventfd_read(fd, &(eventfd_t){0});
    t->hooks.woken(t->hooks.context);
}

static void on_rest(evutil_socket_t fd, short what, void *arg)
{
    struct io_thread *t = arg;
    struct io_socket *s;

    (void)fd;
    (void)what;
    LIST_FOREACH (s, &t->sockets, link) {
        stream_rest(&s->stream);
    }
}

static bool open_bell(struct io_thread *t)
{
    t->bell_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (t->bell_fd >= 0) {
        t->bell = event_new(t->base, t->bell_fd, EV_READ | EV_PERSIST, on_bell, t);
    }
    return t->bell != NULL && event_add(t->bell, NULL) == 0;
}

struct io_thread *io_thread_new(struct event_base *base, struct rings *rings, unsigned index,
                                const struct io_hooks *hooks)
{
    struct io_thread *t = calloc(1, sizeof(*t));

    if (t == NULL) {
        return NULL;
    }
    t->hooks = *hooks;
    t->base = base;
    t->rings = rings;
    t->index = index;
    t->bell_fd = -1;
    t->read_max = IO_READ_MAX;
    t->handshakes.limit_ns = HANDSHAKES_NS;
    t->transfers.limit_ns = TRANSFERS_NS;
    TAILQ_INIT(&t->handshakes.sockets);
    TAILQ_INIT(&t->transfers.sockets);
    mail_init(&t->inbox);
    for (size_t i = 0; i < GATEWAY_THREADS_MAX; i++) {
        mail_init(&t->outboxes[i].mail);
    }
    t->lock = brief_lock;
    t->rest = event_new(base, -1, EV_PERSIST, on_rest, t);
    if (t->rest == NULL || event_add(t->rest, &(struct timeval){.tv_usec = REST_US}) != 0 ||
        (hooks->woken != NULL && !open_bell(t))) {
        io_thread_free(t);
        return NULL;
    }
    return t;
}

void io_thread_free(struct io_thread *t)
{
    if (t == NULL) {
        return;
    }
    if (t->bell != NULL) {
        event_free(t->bell);
    }
    if (t->bell_fd >= 0) {
        (void)close(t->bell_fd);
    }
    if (t->rest != NULL) {
        event_free(t->rest);
    }
    (void)pthread_mutex_destroy(&t->lock);
    free(t);
}

size_t io_sockets_n(const struct io_thread *t)
{
    return atomic_load(&t->sockets_n);
}
