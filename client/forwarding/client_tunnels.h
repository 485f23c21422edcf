// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_FORWARDING_CLIENT_TUNNELS_H
#define CLIENT_FORWARDING_CLIENT_TUNNELS_H

/* The calls of client/core/core_tunnels.h on the sessions of a client. This is not exported. */

#include "client/avocado.h"
#include "common/bytes.h"
#include "common/limits.h"
#include "common/result.h"

struct client_tunnels;

/* As in struct core_tunnels. They are called within avo_collect. */
struct client_tunnels_hooks {
    void (*ended)(void *call, enum err status, struct bytes answer);
    void (*pushed)(void *arg, uint32_t place, struct bytes body);
    void *arg;
};

/* Whether the cluster has answered. */
bool client_has_tunnels(const struct avo_client *c);
/* Only if it has. NULL: out of memory. Close it before the client, when it has no calls. */
struct client_tunnels *client_tunnels_open(struct avo_client *c,
                                           const struct client_tunnels_hooks *hooks);
void client_tunnels_close(struct client_tunnels *k); /* NULL is allowed */

/* Returns the places that can relay, as bits. */
uint32_t client_tunnels_view(const struct client_tunnels *k, uint32_t *ret_near,
                             uint32_t ret_nodes[static CLUSTER_MAX]);
/* The request leaves with the next avo_collect. */
enum err client_tunnels_call(struct client_tunnels *k, uint64_t now_ns, uint32_t place,
                             struct bytes request, void *call);
void client_tunnels_cancel(struct client_tunnels *k, const void *call);

#endif
