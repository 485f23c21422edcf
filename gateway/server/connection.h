// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_CONNECTION_H
#define GATEWAY_SERVER_CONNECTION_H

/* Joins a socket to a session, and decides when it ends. */

#include "gateway/server/gateway.h"
#include "gateway/server/io.h"

/* How a client may log in, beside a password (GW-13). */
enum connection_kind {
    CONNECTION_LOCAL, /* by its Unix user */
    CONNECTION_TLS,   /* by its certificate */
    CONNECTION_PLAIN, /* in no other way: the local peer may be a proxy that forwards a port */
    CONNECTION_OPEN,  /* Everybody counts as the gateway's own Unix user. */
};

#define CONNECTION_LIMIT_REPLY "-ERR max number of clients reached\r\n"
#define CONNECTION_LIMIT_COMPLAINT "there are as many as --connections and ulimit -n permit"

/* Takes the stream over. `is_surplus`: it is beyond --connections. `input`
 * has already been read from a plain stream. */
void connection_open(struct gateway *g, struct stream stream, const char *peer,
                     enum connection_kind kind, bool is_surplus, struct bytes input);
io_handler connection_report;
/* Advances the sessions that were woken, and sends their replies. */
void connections_serve(struct gateway *g);
/* Starts the commands that waited for results, and leaves the rest to connections_serve. True if
 * any waited. */
bool connections_advance(struct gateway *g);
/* Sends the replies that have waited too long for the rest of their pipelines. */
void connections_release_held(struct gateway *g);
/* Enforces the limits of time, and ends connections whose user or gateway is going. It covers those
 * of all engines, which it pauses. */
void connections_tick(struct gateway *g);

/* ---- connection_move.c: for the session of a connection, while all threads are paused ---- */

/* A measure of its traffic in the last few periods. */
uint64_t connection_weight(const struct session *s, uint32_t period);
/* NULL: its socket cannot change threads now. */
struct io_socket *connection_movable_socket(struct session *s);
/* As session_may_leave. */
bool connection_may_leave(const struct session *s);
/* The session has moved to another engine. */
void connection_follow_session(struct session *s);

#endif
