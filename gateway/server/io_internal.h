// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_IO_INTERNAL_H
#define GATEWAY_SERVER_IO_INTERNAL_H

/* What io.c, which passes orders and reports between threads, shares with io_socket.c. */

#include "gateway/engine/settings.h"
#include "gateway/server/io.h"

#include <stdatomic.h>

/* The sockets whose events have come when the time of a turn was used up. */
struct backlog {
    TAILQ_HEAD(, io_socket) sockets;
    uint64_t used_ns, limit_ns;
};

/* Sockets that have news for one thread. */
struct mail {
    STAILQ_HEAD(, io_socket) orders, reports;
};

struct io_thread {
    struct io_hooks hooks;
    struct event_base *base;
    struct rings *rings;
    unsigned index;
    atomic_size_t sockets_n;
    atomic_size_t read_max; /* for the sockets of its engine's connections */

    pthread_mutex_t lock;
    struct mail inbox;  /* under the lock */
    bool is_waiting;    /* under the lock: only its bell makes it look at the inbox */
    struct event *bell; /* of an eventfd; NULL in a gateway of one thread */
    int bell_fd;

    /* Mail is collected during a turn, so that a thread takes another's lock only once. */
    struct outbox {
        struct io_thread *to; /* NULL: it is empty. */
        struct mail mail;
    } outboxes[GATEWAY_THREADS_MAX];
    bool has_mail_to_send;

    struct event *rest;
    LIST_HEAD(, io_socket) sockets;
    struct backlog handshakes, transfers;
    struct io_turn turn;
    uint8_t input[IO_READ_MAX];
};

/* Orders and reports are plain calls if one thread has both the socket and its connection. */
static inline bool is_direct(const struct io_socket *s)
{
    return s->thread == s->owner;
}

static inline void lock(struct io_socket *s)
{
    if (!is_direct(s)) {
        (void)pthread_mutex_lock(&s->lock);
    }
}

static inline void unlock(struct io_socket *s)
{
    if (!is_direct(s)) {
        (void)pthread_mutex_unlock(&s->lock);
    }
}

/* io.c: the mail that `from` sends to `to` with its next io_flush. */
struct mail *io_outbox(struct io_thread *from, struct io_thread *to);

/* These run on the socket's thread. The second returns whether sockets still wait for a turn. */
void io_obey(struct io_socket *s, const struct io_orders *o);
bool io_serve_backlogs(struct io_thread *t);
/* While both threads are paused. */
void io_change_thread(struct io_socket *s, struct io_thread *to);

#endif
