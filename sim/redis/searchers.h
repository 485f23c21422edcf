// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_REDIS_SEARCHERS_H
#define SIM_REDIS_SEARCHERS_H

/*
 * Writers and searchers of one index, at the gateways of load.h. A run fails if a search misses a
 * write that was acknowledged, or that an earlier search has found, before it began (SRCH-4).
 */

#include "sim/gateway/proxy.h"

enum { SEARCHERS_SESSIONS = 4 };

struct searchers;

/* It uses so many sessions of each gateway, from `first_session` on, and sends EVENT_REDIS with
 * `event` as its field `a`. The array of gateways outlasts it. */
struct searchers *searchers_open(struct run *r, struct proxy *const *gateways, size_t n,
                                 size_t first_session, uint32_t event);
/* Takes the field `b` of such an event. */
void searchers_event(struct searchers *all, uint32_t client);
/* Call it after each turn of a gateway. */
void searchers_receive(struct searchers *all, const struct proxy *gateway);
/* The gateway was replaced by a new one. */
void searchers_reconnect(struct searchers *all, size_t gateway);
bool searchers_have_jobs(const struct searchers *all);
/* For the liveness phase: whether some client has yet to succeed in the healed cluster. */
bool searchers_are_waiting(struct searchers *all);
void searchers_close(struct searchers *all); /* NULL is allowed. */

#endif
