// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_HANGUPS_H
#define GATEWAY_SERVER_HANGUPS_H

/*
 * GW-73: a client's close reaches the kernel before its next command does. But the gateway may read
 * that command first: the close may lie behind unread input, or belong to another thread. So all
 * sockets are in one more epoll set, which each engine consults before it runs new commands.
 */

#include "gateway/server/gateway.h"

/* A connection's entry in that set. It begins with all zeros. */
struct hangup {
    int fd;
    bool is_watched;
    uint64_t seen_us; /* when an engine first saw the close; 0: none has */
};

struct connection;

/* Returns null without memory or descriptors. */
struct hangups *hangups_new(void);
void hangups_free(struct hangups *h); /* Null is allowed. */

/* A socket that its host serves (`fd` is -1) is not watched. */
void hangups_watch(struct connection *c, int fd);
/* For a connection whose engine knows of its end. It comes before the socket is closed. */
void hangups_forget(struct connection *c);

/* Tells the sessions of this engine whose clients have left, in the order of their closes. Commands
 * that have come after a close at another engine are held until that one knows of it. */
void hangups_check(struct gateway *g);
/* The same, if this turn needs it. */
void hangups_begin_turn(struct gateway *g);

#endif
