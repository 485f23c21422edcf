// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_CONNECTION_INTERNAL_H
#define GATEWAY_SERVER_CONNECTION_INTERNAL_H

/* What connection.c shares with connection_move.c and hangups.c. */

#include "gateway/server/connection.h"
#include "gateway/server/hangups.h"
#include "gateway/server/peer_certificate.h"
#include "gateway/server/presence.h"

enum connection_state {
    HANDSHAKING,
    SERVING,
    /* Closing a socket that has unread input resets it, which can destroy replies on their way. So
     * input is dropped until the peer closes too, or for a moment. */
    LINGERING,
    /* Nothing is sent or received any more; commands that are under way end first. */
    DEAD,
};

struct connection {
    struct session session;  /* first, so that the session leads back to the connection */
    struct gateway *gateway; /* of its engine */
    struct io_socket socket;
    struct presence presence;
    struct hangup hangup;
    enum connection_state state;
    LIST_ENTRY(connection) holding_link;
    bool is_holding, is_reading, is_last_reply_corked;
    bool is_surplus;   /* It is beyond the limit, and may stay only within its user's share. */
    bool is_classical; /* It uses TLS without a post-quantum key exchange. */
    /* What the socket has reported, for `serve` to act on. */
    bool is_refused, is_drained, has_peer_ended, is_broken, is_closed;
    uint64_t held_ms;               /* since when it is holding */
    uint64_t moved_ms;              /* when bytes last came or left, or there was no output */
    uint64_t written_ms;            /* when bytes last left */
    uint64_t leaving_ms;            /* since when it is to end at its next pause; 0: it stays */
    const struct user *judged_user; /* by judge_surplus */
    struct peer_certificate certificate;
    uint32_t weight,
        weighed_period; /* its recent traffic, and the period that has last added some */
};

/* Whether its replies wait for more of them. */
void connection_hold(struct connection *c, bool on);
/* For each report with input, in a gateway that may have several threads. */
void connection_note_request(struct connection *c, size_t bytes);

#endif
