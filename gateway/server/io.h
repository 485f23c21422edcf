// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_IO_H
#define GATEWAY_SERVER_IO_H

/*
 * GW-25: reads, writes and encrypts the sockets of clients. Any thread of the gateway can do that.
 * A socket's owner is the thread of its connection's engine, which gives orders and gets reports.
 * The socket's thread touches nothing but the socket and the bytes that it was told to write.
 */

#include "gateway/server/stream.h"

#include <event2/event.h>
#include <event2/event_struct.h>

#include <pthread.h>
#include <sys/queue.h>

enum { IO_READ_MAX = 64 << 10 };

/* What has happened to a socket since its last report, in this order. */
struct io_report {
    bool has_handshake_ended, is_established;
    bool is_classical;        /* established without a post-quantum key exchange */
    X509 *certificate;        /* of the peer, or NULL; the receiver frees it */
    const char *refusal;      /* as in stream_handshake */
    bool has_bad_certificate; /* The peer has presented one, and was refused for it. */
    /* Each of these three ends an io_read. */
    struct bytes input;
    bool is_drained, has_input_ended;
    size_t written;
    bool is_broken; /* only io_close has an effect any more */
    bool is_closed; /* the last report */
};

struct io_orders {
    bool open, finish, resume, probe, close;
    bool sets_cork, cork;
    struct bytes output;
};

/* All of it is private to io.c and io_socket.c. */
struct io_socket {
    struct io_thread *thread, *owner;
    /* Of the thread. */
    LIST_ENTRY(io_socket) link;
    struct stream stream;
    struct io_interest {
        struct event event;
        bool is_on;
    } read, write;
    struct bytes output;
    size_t room;
    bool is_handshaking, is_broken, has_shaken, is_closed;
    TAILQ_ENTRY(io_socket) backlog_link;
    short backlog_events; /* EV_READ and EV_WRITE for which its turn has not come yet */
    pthread_mutex_t lock; /* for the rest */
    STAILQ_ENTRY(io_socket) ordered_link, reported_link;
    bool is_ordered, is_reported;
    bool is_paused; /* No event will make it read, so io_read has to. */
    bool is_handshake_queued, is_handshake_late; /* now; since io_was_kept_waiting */
    size_t granted;
    struct io_orders orders;
    struct io_report report;
};

/* Runs on the socket's owner, also from within an order, and so must give none. */
typedef void io_handler(struct io_socket *s, const struct io_report *r);

struct io_hooks {
    io_handler *report;
    void (*woken)(void *context); /* by io_ring; NULL in a gateway of one thread */
    void *context;
};

/* What a thread has done for its sockets in one turn. */
struct io_turn {
    uint64_t began_ns; /* 0: nothing */
    uint32_t reads_n;
};

/* ---- threads ---- */

/* `index` is below GATEWAY_THREADS_MAX. `rings` may be NULL. NULL: out of memory or descriptors. */
struct io_thread *io_thread_new(struct event_base *base, struct rings *rings, unsigned index,
                                const struct io_hooks *hooks);
/* When it has no sockets. NULL is allowed. */
void io_thread_free(struct io_thread *t);
/* Any thread may call these two. */
void io_ring(struct io_thread *t);
size_t io_sockets_n(const struct io_thread *t);

/* Before the thread's event loop waits. False: there is mail, so it must not. */
bool io_begin_wait(struct io_thread *t);
/* After the loop has run. It takes the mail, and serves sockets that earlier turns have had no time
 * for (GW-55). Returns whether some are still waiting. */
bool io_end_wait(struct io_thread *t);
/* Carries out the orders and reports that have come. Returns whether there were any. */
bool io_take_mail(struct io_thread *t);
/* Sends the thread's orders and reports. */
void io_flush(struct io_thread *t);
struct io_turn io_take_turn(struct io_thread *t);
/* No read for this owner is longer than this, whatever its room. */
void io_limit_reads(struct io_thread *owner, size_t bytes);

/* ---- while all threads are paused, and no mail is under way ---- */

/* False while it shakes hands, and after its end. */
bool io_can_move(const struct io_socket *s);
unsigned io_thread_index(const struct io_socket *s);
void io_move(struct io_socket *s, struct io_thread *thread);
void io_set_owner(struct io_socket *s, struct io_thread *owner);

/* ---- for the owner of a socket ---- */

/* Takes the stream over. `s` is all zero. */
void io_open(struct io_socket *s, struct io_thread *owner, struct io_thread *thread,
             struct stream stream);
/* Reads once, at most `room` bytes, when there are some. One read is under way at a time. */
void io_read(struct io_socket *s, size_t room);
/* Whether its handshake is waiting for its turn, or has done so since the last call. */
bool io_was_kept_waiting(struct io_socket *s);
/* Ends the read under way with is_drained if the socket has no bytes now. */
void io_probe(struct io_socket *s);
/* One write is under way at a time. The bytes must stay until they are written or it is closed. */
void io_write(struct io_socket *s, struct bytes output);
/* As stream_cork and stream_finish. */
void io_cork(struct io_socket *s, bool on);
void io_finish(struct io_socket *s);
/* The last order. */
void io_close(struct io_socket *s);

#endif
