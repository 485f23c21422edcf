// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_PKI_PKI_H
#define TRUSTED_PKI_PKI_H

/*
 * The cluster's private CA (ECDSA P-256): certificates for replicas and clients, signatures under
 * configurations. Keys are PEM texts in memory; what is written where is the caller's choice.
 * docs/internals/protocol/control.md
 */

#include "common/bytes.h"
#include "trusted/pki/pki_cert.h"

struct pki_pair {
    char *cert_pem; /* heap, zero-terminated */
    char *key_pem;  /* OpenSSL's heap, PKCS#8, zero-terminated; pki_pair_free wipes it */
};

void pki_pair_free(struct pki_pair *p);

/* A new self-signed CA named `name`, valid from an hour ago for `days`. */
enum err pki_make_ca(const char *name, uint64_t now_s, uint32_t days, struct pki_pair *ret,
                     struct explain *why);
/* A new key and a certificate for `name`, issued by `ca`. */
enum err pki_issue(const struct pki_pair *ca, const struct identity_name *name, uint64_t now_s,
                   uint32_t days, struct pki_pair *ret, struct explain *why);
/* The same for somebody else's key: only its public half is looked at. *ret_pem is a heap string
 * that the caller frees. USAGE: a name or key that no certificate may have. */
enum err pki_issue_for(const struct pki_pair *ca, const struct identity_name *name,
                       const struct pki_dates *dates, EVP_PKEY *key, char **ret_pem,
                       struct explain *why);
struct pki_host {
    const char *const *names; /* DNS names or IP addresses, ended by NULL */
    bool is_gateway;          /* false: the CAS, which the Redis CA must refuse */
};
/* The same for a server that standard TLS clients verify. It is no identity in the cluster. */
enum err pki_issue_host(const struct pki_pair *ca, const struct pki_host *host,
                        const struct pki_dates *dates, EVP_PKEY *key, char **ret_pem,
                        struct explain *why);
/* DER signature (ECDSA P-256, SHA-256) of `text` under the CA's key into `to`; at most 80 bytes. */
enum err pki_sign(const struct pki_pair *ca, struct bytes text, struct mbytes to, size_t *ret_len,
                  struct explain *why);

/* Adds an extension as the configuration syntax of OpenSSL spells it; `value` is ours, never
 * somebody's input. */
bool pki_cert_extend(X509 *cert, X509 *issuer, int nid, const char *value);

#endif
