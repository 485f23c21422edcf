// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_CHANNELS_H
#define TRUSTED_REPLICA_REPLICA_CHANNELS_H

/* Connects the broker of channels (trusted/broker) with the sessions of clients. */

#include "trusted/replica/replica.h"

void replica_on_channels(struct replica *r, const struct rpc_event *e,
                         const struct client_request *m);
/* A RESPONSE or FAILED event of a client's session. */
void replica_channels_answered(struct replica *r, const struct rpc_event *e);
/* Only if r->channels is there. */
void replica_channels_tick(struct replica *r);
/* After the transport has ended. */
void replica_channels_fini(struct replica *r);

#endif
