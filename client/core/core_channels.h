// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CORE_CORE_CHANNELS_H
#define CLIENT_CORE_CORE_CHANNELS_H

/* Calls about channels, to shard 0 of a given node, and the broker's pushes. They are no
 * operations: client/channels has its own rules for them. */

#include "client/core/core.h"

enum { CHANNELS_COOKIE = 0x42 }; /* in the byte of a cookie that says which call it is */

/* It belongs to the user. The functions are those of client/channels/channels.h. */
struct core_channels {
    void (*ended)(struct core_channels *k, uint32_t place, enum err status, struct bytes body);
    bool (*pushed)(struct core_channels *k, struct bytes body);

    uint32_t called; /* places */
    struct rpc_call calls[CLUSTER_MAX];
    struct rpc_request push;
};

/* NULL detaches. Only while there are no calls. */
void core_channels_attach(struct core *c, struct core_channels *k);
/* The voters of group 0 that can be asked. */
uint32_t core_channels_able(const struct core *c);
/* The places that the client avoids for their silence (CLI-43). */
uint32_t core_channels_silent(const struct core *c);
bool core_channels_call(struct core *c, uint64_t now_ns, uint32_t place, struct bytes request);
void core_channels_cancel(struct core *c, uint32_t place);
void core_channels_acknowledge(struct core *c);

/* For core.c: a RESPONSE or FAILED event with CHANNELS_COOKIE, and a REQUEST event. */
void core_channels_ended(struct core *c, const struct rpc_event *e);
void core_channels_pushed(struct core *c, const struct rpc_event *e);

#endif
