// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_GATEWAY_PIPELINES_H
#define SIM_GATEWAY_PIPELINES_H

/* A worker of txn_load.h as a Redis client. It sends several jobs in one pipeline to the gateway on
 * its client. Each is an entry of the log, which must follow the last before it that succeeded. */

#include "sim/txn/txn_job.h"

/* Starts the gateway that runs beside the client with this index. */
struct proxy *pipelines_open_gateway(struct run *r, uint32_t index, uint64_t seed,
                                     void (*after_turn)(struct run *r, struct proxy *p));
void pipelines_send(struct worker *w, struct prng *p);
/* Logs the replies that have come. Returns whether the pipeline has ended. */
bool pipelines_receive(struct worker *w);
/* Its gateway is gone, and the outcomes stay unknown. */
void pipelines_drop(struct worker *w);

#endif
