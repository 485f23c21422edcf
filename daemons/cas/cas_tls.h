// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_CAS_CAS_TLS_H
#define DAEMONS_CAS_CAS_TLS_H

/* The key and the certificates that the CAS shows. CAS-1, CAS-68 */

#include "trusted/cas/cas.h"

#include <openssl/ssl.h>

struct cas_tls {
    const char *name; /* under which browsers know it; NULL: none */
    bool keeps_key;   /* holders of recovery keys have pinned it */
    bool is_guest;
    bool requires_hybrid; /* CTL-20 */
    SSL_CTX *ctx;
    X509 *named;        /* for the same key, under `name`; may be NULL */
    char *ca_pem;       /* the CAs when the certificate was made, */
    uint64_t renewed_s; /* at this time of the clock */
    uint8_t key_hash[EVIDENCE_KEY_HASH_LEN];
};

/* A CAS without a state signs its certificate itself. `t` must not move. IO */
enum err cas_tls_renew(struct cas_tls *t, const struct cas *c, uint64_t now_s, struct explain *why);
void cas_tls_free(struct cas_tls *t);

#endif
