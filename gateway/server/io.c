// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/io.h"

#include "gateway/server/io_internal.h"

#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <unistd.h>

enum {
    REST_US = 500000,
    /* GW-55: the time that a turn has for handshakes, and for reads and writes. */
    HANDSHAKES_NS = 1000000,
    TRANSFERS_NS = 2000000,
};

struct io {
    unsigned threads_n;
    struct io_thread threads[];
};

static void signal_if_due(struct mailbox *m)
{
    if (m->is_signal_due) {
        m->is_signal_due = false;
        (void)eventfd_write(event_get_fd(m->signal), 1);
    }
}

/* ---- on an I/O thread ---- */

static void on_orders(evutil_socket_t fd, short what, void *arg)
{
    struct io_thread *t = arg;

    (void)what;
    (void)eventfd_read(fd, &(eventfd_t){0});
    for (;;) {
        struct io_orders orders;
        struct io_socket *s;

        lock(t);
        s = STAILQ_FIRST(&t->orders.sockets);
        if (s == NULL) {
            unlock(t);
            return;
        }
        STAILQ_REMOVE_HEAD(&t->orders.sockets, ordered_link);
        s->is_ordered = false;
        orders = s->orders;
        s->orders = (struct io_orders){0};
        unlock(t);
        io_obey(s, &orders);
    }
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

static void *run(void *arg)
{
    struct io_thread *t = arg;

    (void)prctl(PR_SET_NAME, "io");
    for (bool is_stopping = false, has_backlog = false; !is_stopping;) {
        (void)event_base_loop(t->base, EVLOOP_ONCE | (has_backlog ? EVLOOP_NONBLOCK : 0));
        has_backlog = io_serve_backlogs(t);
        signal_if_due(&t->reports);
        lock(t);
        is_stopping = t->is_stopping;
        unlock(t);
    }
    return NULL;
}

/* ---- on the main thread ---- */

static void on_reports(evutil_socket_t fd, short what, void *arg)
{
    struct io_thread *t = arg;

    (void)what;
    (void)eventfd_read(fd, &(eventfd_t){0});
    for (;;) {
        struct io_report r;
        struct io_socket *s;

        lock(t);
        s = STAILQ_FIRST(&t->reports.sockets);
        if (s == NULL) {
            unlock(t);
            return;
        }
        STAILQ_REMOVE_HEAD(&t->reports.sockets, reported_link);
        s->is_reported = false;
        r = s->report;
        s->report = (struct io_report){0};
        unlock(t);
        t->handler(s, &r);
        free((void *)(uintptr_t)r.input.p);
    }
}

static void order(struct io_socket *s, struct io_orders o)
{
    struct io_thread *t = s->thread;

    if (t->is_main) {
        io_obey(s, &o);
        return;
    }
    lock(t);
    s->orders.open |= o.open;
    s->orders.output = o.output.n > 0 ? o.output : s->orders.output;
    s->orders.finish |= o.finish;
    s->orders.resume |= o.resume;
    s->orders.probe |= o.probe;
    s->orders.close |= o.close;
    if (!s->is_ordered) {
        s->is_ordered = true;
        t->orders.is_signal_due |= STAILQ_EMPTY(&t->orders.sockets);
        STAILQ_INSERT_TAIL(&t->orders.sockets, s, ordered_link);
    }
    unlock(t);
}

void io_open(struct io *io, struct io_socket *s, struct stream stream)
{
    s->thread = io->threads;
    for (struct io_thread *t = io->threads; t < io->threads + io->threads_n; t++) {
        s->thread = t->sockets_n < s->thread->sockets_n ? t : s->thread;
    }
    s->thread->sockets_n++;
    s->stream = stream;
    order(s, (struct io_orders){.open = true});
}

/* A socket that is watched finds the room by itself, which saves waking its thread. */
void io_read(struct io_socket *s, size_t room)
{
    bool was_paused;

    lock(s->thread);
    s->granted = room < IO_READ_MAX ? room : IO_READ_MAX;
    was_paused = s->is_paused;
    s->is_paused = false;
    unlock(s->thread);
    if (was_paused) {
        order(s, (struct io_orders){.resume = true});
    }
}

bool io_was_kept_waiting(struct io_socket *s)
{
    bool was_late;

    lock(s->thread);
    was_late = s->is_handshake_late;
    s->is_handshake_late = s->is_handshake_queued;
    unlock(s->thread);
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

void io_finish(struct io_socket *s)
{
    order(s, (struct io_orders){.finish = true});
}

void io_close(struct io_socket *s)
{
    s->thread->sockets_n--;
    order(s, (struct io_orders){.close = true});
}

bool io_end_turn(struct io *io)
{
    return io->threads[0].is_main && io_serve_backlogs(&io->threads[0]);
}

void io_limit_reads(struct io *io, size_t bytes)
{
    for (unsigned i = 0; i < io->threads_n; i++) {
        atomic_store_explicit(&io->threads[i].read_max, bytes, memory_order_relaxed);
    }
}

void io_flush(struct io *io)
{
    for (unsigned i = 0; i < io->threads_n; i++) {
        signal_if_due(&io->threads[i].orders);
    }
}

static bool mailbox_open(struct mailbox *m, struct event_base *base, event_callback_fn on_signal,
                         struct io_thread *t)
{
    int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);

    if (fd < 0) {
        return false;
    }
    STAILQ_INIT(&m->sockets);
    m->signal = event_new(base, fd, EV_READ | EV_PERSIST, on_signal, t);
    if (m->signal == NULL) {
        (void)close(fd);
        return false;
    }
    return event_add(m->signal, NULL) == 0;
}

static void mailbox_close(struct mailbox *m)
{
    if (m->signal != NULL) {
        int fd = event_get_fd(m->signal);

        event_free(m->signal);
        (void)close(fd);
    }
}

static bool thread_start(struct io_thread *t, struct event_base *main)
{
    (void)pthread_mutex_init(&t->lock, NULL);
    t->base = t->is_main ? main : event_base_new();
    t->rest = t->base == NULL ? NULL : event_new(t->base, -1, EV_PERSIST, on_rest, t);
    if (t->rest == NULL || event_add(t->rest, &(struct timeval){.tv_usec = REST_US}) != 0) {
        return false;
    }
    t->is_running = !t->is_main && mailbox_open(&t->orders, t->base, on_orders, t) &&
                    mailbox_open(&t->reports, main, on_reports, t) &&
                    pthread_create(&t->thread, NULL, run, t) == 0;
    return t->is_main || t->is_running;
}

static void thread_stop(struct io_thread *t)
{
    if (t->is_running) {
        lock(t);
        t->is_stopping = true;
        unlock(t);
        t->orders.is_signal_due = true;
        signal_if_due(&t->orders);
        (void)pthread_join(t->thread, NULL);
    }
    mailbox_close(&t->orders);
    mailbox_close(&t->reports);
    if (t->rest != NULL) {
        event_free(t->rest);
    }
    if (!t->is_main && t->base != NULL) {
        event_base_free(t->base);
    }
    (void)pthread_mutex_destroy(&t->lock);
}

struct io *io_start(struct event_base *main, unsigned threads_n, io_handler *handler)
{
    const unsigned loops_n = threads_n == 0 ? 1 : threads_n;
    struct io *io = calloc(1, sizeof(*io) + loops_n * sizeof(io->threads[0]));

    while (io != NULL && io->threads_n < loops_n) {
        struct io_thread *t = &io->threads[io->threads_n++];

        t->handler = handler;
        t->is_main = threads_n == 0;
        t->read_max = IO_READ_MAX;
        t->handshakes.limit_ns = HANDSHAKES_NS;
        t->transfers.limit_ns = TRANSFERS_NS;
        TAILQ_INIT(&t->handshakes.sockets);
        TAILQ_INIT(&t->transfers.sockets);
        if (!thread_start(t, main)) {
            io_stop(io);
            return NULL;
        }
    }
    return io;
}

void io_stop(struct io *io)
{
    for (unsigned i = 0; io != NULL && i < io->threads_n; i++) {
        thread_stop(&io->threads[i]);
    }
    free(io);
}
