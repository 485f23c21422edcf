// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_ATTEST_CAS_SESSION_H
#define CLI_ATTEST_CAS_SESSION_H

/* Public requests to one attested process of the CAS, also behind a load balancer (CAS-2). */

#include "trusted/https/https.h"

#include <jansson.h>

struct cas_session {
    struct https_peer peer;
    const uint8_t *key_hash; /* of the attested process; NULL: any member may answer */
    uint32_t timeout_ms;     /* of each request */
};

/* The process must also have a CAS's certificate of `ca_pem`. *ret is the caller's to free.
 * AUTH: it has none. POLICY: its release lacks the route. UNAVAILABLE, MALFORMED */
enum err cas_session_get(struct cas_session *s, const char *path, const char *ca_pem, json_t **ret,
                         struct explain *why);

#endif
