// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_IO_INTERNAL_H
#define GATEWAY_SERVER_IO_INTERNAL_H

/* What io.c, which has the threads, shares with io_socket.c, which runs on them. */

#include "gateway/server/io.h"

#include <pthread.h>
#include <stdatomic.h>

/* The sockets whose events have come when the time of a turn was used up. */
struct backlog {
    TAILQ_HEAD(, io_socket) sockets;
    uint64_t used_ns, limit_ns;
};

/* Sockets that one thread hands to another. */
struct mailbox {
    STAILQ_HEAD(, io_socket) sockets; /* under the lock */
    struct event *signal;             /* of an eventfd, on the receiver's loop */
    bool is_signal_due;               /* of the sender */
};

struct io_thread {
    io_handler *handler;
    bool is_main; /* Orders and reports then are plain calls. */
    struct event_base *base;
    pthread_mutex_t lock;
    struct mailbox orders, reports;
    bool is_stopping; /* under the lock */
    /* Of the main thread. */
    pthread_t thread;
    bool is_running;
    size_t sockets_n;
    /* Of the thread. */
    struct event *rest;
    LIST_HEAD(, io_socket) sockets;
    struct backlog handshakes, transfers;
    atomic_size_t read_max; /* The main thread writes it. */
    uint8_t input[IO_READ_MAX];
};

static inline void lock(struct io_thread *t)
{
    if (!t->is_main) {
        (void)pthread_mutex_lock(&t->lock);
    }
}

static inline void unlock(struct io_thread *t)
{
    if (!t->is_main) {
        (void)pthread_mutex_unlock(&t->lock);
    }
}

/* Both run on the socket's thread. The second returns whether sockets still wait for their turn. */
void io_obey(struct io_socket *s, const struct io_orders *o);
bool io_serve_backlogs(struct io_thread *t);

#endif
