// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_DISCOVERY_CAS_ASK_H
#define CLIENT_DISCOVERY_CAS_ASK_H

/* What the library asks the CAS. Blocking. */

#include "client/profile.h"
#include "trusted/https/https.h"

#include <signal.h>

/* Members that an answer lacks are NULL. */
struct cas_reply {
    char *certificate, *ca, *redis_ca, *cluster, *signature, *cas_addresses;
    struct cas_refusal {
        char *message;
    } error;
};

/* Asks the CAS that the profile names, under its CA, and keeps the addresses in its answer.
 * UNAVAILABLE; AUTH; POLICY: it refuses. */
enum err client_ask_cas(const struct profile *p, const struct https_ask *ask,
                        struct cas_reply **ret, struct explain *why);
void cas_reply_free(struct cas_reply *r); /* NULL is allowed */

/* OpenSSL writes without MSG_NOSIGNAL, and SIGPIPE would end the application. */
void client_hold_sigpipe(sigset_t *ret_before);
void client_release_sigpipe(const sigset_t *before);

#endif
