// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_BARRIER_H
#define CLIENT_BARRIER_H

/* Keeps all other requests away from some prefixes, for a gateway's flush (TXN-34). It needs level
 * 8, and is not exported. */

#include "client/avocado.h"
#include "common/bytes.h"

struct client_barrier;

/* Each database has a bit. The prefixes are those of the user's keys, and are copied. Returns null
 * without memory. */
struct client_barrier *client_barrier_open(struct avo_client *c, uint32_t databases,
                                           const struct bytes *prefixes, size_t n);
/* Raises and renews it, and never waits. AVO_BUSY: it does not stand yet. AVO_UNAVAILABLE: it could
 * not be raised in time, or may have lapsed. That is final. */
enum avo_status client_barrier_step(struct client_barrier *b);
/* Lifts it, without waiting for the answers. Null is allowed. */
void client_barrier_close(struct client_barrier *b);

#endif
