// SPDX-License-Identifier: Apache-2.0
/* CTL-20: the calls that end because the cluster requires the post-quantum key exchange. */
#include "trusted/https/https_internal.h"

#include "trusted/config/explain.h"
#include "trusted/crypto/key_exchange.h"

static void note_classical_refused(const struct https_peer *peer)
{
    if (peer->ret_refuses_classical != NULL) {
        *peer->ret_refuses_classical = true;
    }
}

/* Anybody on the path can send that alert, so it counts for no more than a forged CAS. */
enum err https_explain_refusal(const struct https_peer *peer, struct explain *why)
{
    const bool is_our_lack = !key_exchange_is_available();

    explain(why, "the CAS at %s:%u refuses the TLS handshake, as it does if %s; %s", peer->host,
            (unsigned)peer->port, KEY_EXCHANGE_REQUIRED,
            is_our_lack ? "this program lacks it" : "see its log");
    if (is_our_lack) {
        note_classical_refused(peer);
    }
    return is_our_lack ? ERR_AUTH : ERR_UNAVAILABLE;
}

enum err https_check_key_exchange(const struct https_peer *peer, SSL *ssl, struct explain *why)
{
    if (peer->requires_hybrid && !key_exchange_is_hybrid(ssl)) {
        note_classical_refused(peer);
        explain(why, "nothing was sent to the CAS at %s:%u, because " KEY_EXCHANGE_REQUIRED,
                peer->host, (unsigned)peer->port);
        return ERR_AUTH;
    }
    return OK;
}
