// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CORE_CORE_TUNNELS_H
#define CLIENT_CORE_CORE_TUNNELS_H

/* Calls about tunnels, to shard 0 of a given node, and that node's pushes. They are no operations,
 * and are never repeated: gateway/forward has its own rules for them (FWD-4). */

#include "client/core/core.h"

enum {
    TUNNELS_CALL_COOKIE = 0x43, /* in the byte of a cookie that says which call it is */
    CORE_TUNNEL_CALLS_MAX = 64,
};

/* It belongs to the user. Its functions must not call the core. */
struct core_tunnels {
    /* The status is that of the answer, or CLOSED if the session has ended without one. */
    void (*ended)(void *call, enum err status, struct bytes answer);
    void (*pushed)(void *arg, uint32_t place, struct bytes body);
    void *arg;

    struct core_tunnel_call {
        void *owner; /* NULL: the slot is free */
        struct rpc_call call;
        uint16_t serial;
    } calls[CORE_TUNNEL_CALLS_MAX];
};

/* NULL detaches. Only while there are no calls. */
void core_tunnels_attach(struct core *c, struct core_tunnels *k);
/* The voters of group 0 that can be asked, and those of them that are near. */
uint32_t core_tunnels_able(const struct core *c, uint32_t *ret_near);
/* The request is borrowed until `ended` or core_tunnels_cancel. BUSY: there is no slot for now.
 * CLOSED: there is no session. */
enum err core_tunnels_call(struct core *c, uint64_t now_ns, uint32_t place, struct bytes request,
                           void *owner);
void core_tunnels_cancel(struct core *c, const void *owner);

/* For core.c: a RESPONSE or FAILED event with TUNNELS_CALL_COOKIE, and a REQUEST event. */
void core_tunnels_ended(struct core *c, const struct rpc_event *e);
void core_tunnels_pushed(struct core *c, const struct rpc_event *e);

#endif
