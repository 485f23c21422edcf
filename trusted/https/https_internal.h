// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_HTTPS_HTTPS_INTERNAL_H
#define TRUSTED_HTTPS_HTTPS_INTERNAL_H

#include "trusted/https/https.h"

struct https_try {
    uint64_t greeted_ms, until_ms; /* deadlines of the handshake and of the answer */
    uint32_t timeout_ms;           /* of the whole call, which limits an extension; 0: none */
    uint64_t connected_ms;         /* when the last handshake was complete; 0: none was */
    bool was_sent;                 /* the other end may have got the request */
};

/* https_call and https_peer_resolve for peer->host alone. */
enum err https_try(const struct https_peer *peer, const struct https_ask *ask,
                   struct https_try *try, struct https_answer *ret, struct explain *why);
enum err https_resolve_host(struct https_peer *p, struct explain *why);

/* It has the subject that https_show_waiting_guest gives. */
bool https_is_waiting_guest(X509 *cert);

/* Whether the line (may be NULL) leads to peer->host under this CA and key, and seems open. */
bool https_line_fits(const struct https_line *l, const struct https_peer *peer,
                     const struct https_ask *ask);
/* https_try over *peer->line, which is replaced unless it fits. */
enum err https_line_try(const struct https_peer *peer, const struct https_ask *ask,
                        struct https_try *try, struct https_answer *ret, struct explain *why);

/* The other end has refused the handshake as key_exchange_require_hybrid does. AUTH, UNAVAILABLE */
enum err https_explain_refusal(const struct https_peer *peer, struct explain *why);
/* Before each request. AUTH: the peer requires an exchange that this connection lacks. */
enum err https_check_key_exchange(const struct https_peer *peer, SSL *ssl, struct explain *why);

#endif
