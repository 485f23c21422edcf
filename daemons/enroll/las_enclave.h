// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_ENROLL_LAS_ENCLAVE_H
#define DAEMONS_ENROLL_LAS_ENCLAVE_H

/* What joins two SGX enclaves under Gramine: TLS, and a local report that is bound to it. LAS-5 */

#include "trusted/las/las_wire.h"

#include <openssl/ssl.h>

/* This process runs in an enclave. */
bool las_in_gramine(void);

/* For the LAS with its key, or with NULL for who asks it. NULL: no memory. */
SSL_CTX *las_tls_new(EVP_PKEY *key);
/* One end of a connection; the first read or write makes the handshake. NULL: no memory. */
SSL *las_tls_open(SSL_CTX *ctx, int fd, bool is_server);

/* The report data that ties `b` to this one connection. */
bool las_report_data(SSL *tls, const struct evidence_binding *b,
                     uint8_t ret[static EVIDENCE_REPORT_DATA_LEN]);
/* Has Gramine make a report for that target. IO */
enum err las_local_report(const uint8_t target[static LAS_TARGET_LEN],
                          const uint8_t data[static EVIDENCE_REPORT_DATA_LEN],
                          uint8_t ret[static LAS_REPORT_LEN], struct explain *why);

#endif
