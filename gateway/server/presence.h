// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_PRESENCE_H
#define GATEWAY_SERVER_PRESENCE_H

/* GW-58: finds out from a connection's socket whether its client is still there, and when it has
 * left. The engine decides what that means for its commands (engine/abandon.h). */

#include "gateway/engine/session.h"
#include "gateway/server/gateway.h"
#include "gateway/server/stream.h"
#include "os/net/tcp_peer.h"

struct presence {
    uint64_t read_began_ms; /* of the read under way, or of the last one */
    struct tcp_probe probe;
    uint32_t keepalive_s; /* of the socket, while it is not probed */
    bool has_tls;
    bool has_ended;
};

enum connection_end {
    END_CLOSED,  /* The client has closed the connection, or only its sending side. */
    END_BROKEN,  /* The connection was reset, or has failed. */
    END_DROPPED, /* The gateway closes the connection. */
};

/* Tells the session that its connection has ended. Only the first call has an effect. */
void presence_note_end(struct presence *p, const struct gateway *g, struct session *s,
                       const struct stream *stream, enum connection_end end);
/* Probes a client whose commands are late, and otherwise applies the setting tcp-keepalive. Call it
 * at each tick. False: the client's machine does not answer. */
bool presence_check(struct presence *p, const struct session *s, const struct stream *stream);

#endif
