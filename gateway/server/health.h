// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_HEALTH_H
#define GATEWAY_SERVER_HEALTH_H

/* A gateway behind a load balancer: what /ready answers, and when it closes its connections so that
 * the balancer can send their clients elsewhere (GW-62). */

#include "gateway/server/gateway.h"

bool health_is_ready(const struct gateway *g);
/* Call it after accounts_tick. */
void health_tick(struct gateway *g);
void health_free(struct health *h);

#endif
