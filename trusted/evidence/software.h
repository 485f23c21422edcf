// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_EVIDENCE_SOFTWARE_H
#define TRUSTED_EVIDENCE_SOFTWARE_H

/*
 * Evidence without a TEE: what Intel and the quoting enclave do for SGX, a deployment does for
 * itself, in the same formats (ATT-28). It makes a root, a platform key, statements and lists, and
 * signs quotes of version 3. Proves that somebody with the deployment's keys vouched; nothing about
 * hardware. Ordinary heap and OpenSSL; one thread at a time per platform.
 */

#include "common/bytes.h"
#include "common/result.h"
#include "trusted/config/explain.h"

/* What stands in a quote. */
struct software_body {
    uint8_t mrenclave[32], mrsigner[32];
    uint16_t isvprodid, isvsvn;
    bool debug;
    uint8_t report_data[64];
};

struct software_platform;

/* The signer of quotes: its platform key and chain as software_found makes them. Makes an
 * attestation key that lives as long as this object. MALFORMED, IO. */
enum err software_platform_open(struct bytes pck_chain, struct bytes pck_key,
                                struct software_platform **ret, struct explain *why);
void software_platform_close(struct software_platform *p); /* NULL is allowed */
/* A quote v3 as a heap block that the caller frees. IO. */
enum err software_quote(const struct software_platform *p, const struct software_body *body,
                        uint8_t **ret, size_t *ret_n, struct explain *why);

#endif
