// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_PASSWORDS_H
#define GATEWAY_SERVER_PASSWORDS_H

/* Checks passwords against their yescrypt hashes without holding up the loop (GW-13), and
 * shares the work fairly (GW-26). */

#include "gateway/server/gateway.h"

/* A login waits at most this long until the CAS has been asked for new users. */
enum { LOGIN_WAIT_MS = 2000 };

/* NULL: out of memory or descriptors. */
struct passwords *passwords_start(struct gateway *g);
/* Takes the logins that the engine has queued. */
void passwords_serve(struct passwords *p);
void passwords_stop(struct passwords *p); /* NULL is allowed */

#endif
