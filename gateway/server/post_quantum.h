// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_POST_QUANTUM_H
#define GATEWAY_SERVER_POST_QUANTUM_H

/*
 * CTL-20: whether the cluster requires the post-quantum key exchange. The CAS says so at each poll,
 * and the nodes with their configuration. It is required if either says so, and a classical
 * handshake is accepted only once one of them has said that it is not.
 */

#include "gateway/server/gateway.h"

#include <jansson.h>

/* Takes the setting from an answer of the CAS, which may be NULL.
 * `was_refused`: the CAS has refused the handshake because this program lacks the exchange. */
void post_quantum_hear_cas(struct gateway *g, const json_t *answer, bool was_refused);
/* Brings g->post_quantum up to date. */
void post_quantum_update(struct gateway *g);
/* Call this before the handshake of a client or a scraper. */
void post_quantum_restrict(const struct gateway *g, SSL *tls);

#endif
