// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_PRESENCE_H
#define GATEWAY_SERVER_PRESENCE_H

/* GW-58: finds out from a connection's socket whether its client is still there, and when it has
 * left. The engine decides what that means for its commands (engine/leftovers.h). */

#include "gateway/engine/session.h"
#include "gateway/server/gateway.h"
#include "gateway/server/stream.h"
#include "os/net/tcp_peer.h"

struct presence {
    struct tcp_probe probe;
    uint32_t keepalive_s; /* of the socket, while it is not probed */
    bool has_ended;
};

/* Tells the session that its client has left, and since when that has been silent. */
void presence_note_leaving(struct session *s, const struct stream *stream);
/* Probes a client whose commands are late, and otherwise applies the setting tcp-keepalive. Call it
 * at each tick. False: the client's machine does not answer. */
bool presence_check(struct presence *p, const struct session *s, const struct stream *stream);

#endif
