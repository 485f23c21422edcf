// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_TXN_TXN_CHANNELS_H
#define SIM_TXN_TXN_CHANNELS_H

/*
 * Publish and subscribe among the clients of txn_load.h, through the real client (client/channels)
 * and the replicas' brokers. Each listens to one channel and publishes rising numbers on it. No
 * number may arrive twice or out of order, and once the faults have ended messages arrive again.
 * All of this does nothing for a client without a subscriber.
 */

#include "sim/txn/txn_job.h"

void txn_channels_open(struct run *r, struct txn_client *client, uint64_t seed);
void txn_channels_close(const struct txn_client *client);
/* Lets it publish a few more messages. */
void txn_channels_publish(const struct txn_client *client);
/* Returns whether there was anything to do. */
bool txn_channels_serve(struct run *r, const struct txn_client *client);
/* Whether all have had a message from the first since the first call. If not, it publishes more. */
bool txn_channels_are_live(struct run *r, const struct txn_client *clients);

#endif
