// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_GATEWAY_SOCKET_H
#define SIM_GATEWAY_SOCKET_H

/* A client's end of a connection to a simulated gateway. */

#include "gateway/engine/session.h"

/* Takes up to `most` bytes of the session's output as gateway/server would, and returns their
 * number. The output of a session that has failed is dropped. */
size_t socket_read(struct session *s, struct buffer *to, size_t most);

#endif
