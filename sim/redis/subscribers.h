// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_REDIS_SUBSCRIBERS_H
#define SIM_REDIS_SUBSCRIBERS_H

/*
 * Bursts of messages through the gateways of load.h, which have little memory, pause, and get only
 * a part of a core. The cluster is healthy. A run fails unless every subscriber that keeps up gets
 * all messages in order, no PUBLISH fails, and each gateway keeps its memory bound
 * (PUB-14 to PUB-17).
 */

#include "sim/gateway/proxy.h"

enum { SUBSCRIBERS_MEMORY = 1 << 20, SUBSCRIBERS_SESSIONS = 48 };

struct subscribers;

/* It uses so many sessions of each gateway, from `first_session` on. */
struct subscribers *subscribers_open(struct run *r, struct proxy *const *gateways, size_t n,
                                     size_t first_session);
/* Lets the clients read and send. Returns false when all messages have arrived. */
bool subscribers_step(struct subscribers *all);
/* Call it after each turn. */
void subscribers_check_memory(struct run *r, const struct proxy *gateway);
void subscribers_close(struct subscribers *all); /* NULL is allowed */

#endif
