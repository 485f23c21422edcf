// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_TUNNEL_TUNNELS_H
#define TRUSTED_TUNNEL_TUNNELS_H

/*
 * A replica's part in forwarding: it tells gateways which of them is the executor, and relays
 * messages between two of them. It neither reads nor stores those messages. Pure.
 * docs/internals/protocol/forwarding.md
 */

#include "trusted/access/access.h"
#include "trusted/rpc/rpc.h"
#include "trusted/wire/tunnel_wire.h"

/* This bit is set in the cookies of its pushes. */
static const uint64_t TUNNELS_COOKIE = UINT64_C(1) << 62;

/* How it reaches clients. None of these may call back. */
struct tunnels_port {
    void *arg;
    /* What the client of a session may do. NULL: the session has ended. */
    const struct access *(*rules)(void *arg, uint32_t session);
    /* As rpc_call and rpc_cancel. */
    bool (*push)(void *arg, uint32_t session, const struct rpc_question *q, struct rpc_call *ret);
    void (*cancel)(void *arg, const struct rpc_call *call);
};

struct tunnels;

/* It takes at most `budget` bytes of the heap for members, tunnels and messages. NULL: there is no
 * memory. */
struct tunnels *tunnels_new(struct heap *heap, size_t budget, const struct tunnels_port *port);
/* It cancels nothing, so the transport has to end first. NULL is allowed. */
void tunnels_free(struct tunnels *all);

/* Serves the request of an open session, and returns the status of its answer. */
enum err tunnels_serve(struct tunnels *all, uint64_t now_ns, uint32_t session, struct bytes request,
                       struct writer *answer);
/* A push has been acknowledged, or its session has ended. */
void tunnels_pushed(struct tunnels *all, uint64_t cookie);

#endif
