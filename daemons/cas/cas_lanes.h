// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_CAS_CAS_LANES_H
#define DAEMONS_CAS_CAS_LANES_H

/*
 * Carries messages to other members of the CAS. Each lane that is used has a connection and a
 * thread, because looking a name up blocks. The threads see only sealed bytes (QRM-1).
 */

#include "common/bytes.h"

#include <event2/event.h>

struct cas_lanes;

/* Called by `base` once for each message; `body` is empty if no answer came. */
typedef void (*cas_lanes_hear)(void *ctx, unsigned lane, struct bytes body);

/* NULL: out of memory or descriptors. */
struct cas_lanes *cas_lanes_open(struct event_base *base, cas_lanes_hear hear, void *ctx);
/* As cas_group_io.send. */
void cas_lanes_send(struct cas_lanes *l, unsigned lane, const char *address, char *body,
                    uint32_t timeout_ms);
/* Waits for messages under way. NULL is allowed. */
void cas_lanes_close(struct cas_lanes *l);

#endif
