// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_PUBSUB_PUSHES_H
#define GATEWAY_PUBSUB_PUSHES_H

/* Output that no command has asked for, and whose source cannot wait: invalidations, and the lines
 * of MONITOR. A connection that is too far behind is closed instead (GW-8). */

#include "gateway/engine/session.h"
#include "gateway/resp/reply.h"

/* False: the session is to get none. */
bool push_begin(struct session *s, struct reply *ret);
void push_end(struct session *s, struct reply *r);

#endif
