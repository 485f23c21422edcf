// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CHANNELS_CLIENT_CHANNELS_H
#define CLIENT_CHANNELS_CLIENT_CHANNELS_H

/* The machine of channels.h on the sessions of a client. It is not exported. */

#include "client/avocado.h"
#include "client/channels/channels.h"

struct client_channels;

/* Whether the cluster has answered. */
bool client_has_channels(const struct avo_client *c);
/* Only if it has. NULL: out of memory. Close it before the client. */
struct client_channels *client_channels_open(struct avo_client *c, uint64_t gateway);
void client_channels_close(struct client_channels *k); /* NULL is allowed */
struct channels *client_channels_machine(const struct client_channels *k);
/* channels_update with the client's view. What it sends leaves with the next avo_collect. */
void client_channels_update(struct client_channels *k, uint64_t now_ns);

#endif
