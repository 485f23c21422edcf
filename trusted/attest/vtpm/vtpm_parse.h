// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ATTEST_VTPM_VTPM_PARSE_H
#define TRUSTED_ATTEST_VTPM_VTPM_PARSE_H

/* The parsers of the envelope and its parts: ATT-60 to ATT-62. They verify nothing. Each returns
 * MALFORMED with what it found in *why, which may be NULL. */

#include "trusted/attest/attest_internal.h"
#include "trusted/attest/vtpm/vtpm_format.h"

enum { VTPM_MODULUS_MIN = 256, VTPM_MODULUS_MAX = 512 };

/* An RSA attestation key. */
struct vtpm_key {
    uint32_t exponent;
    size_t modulus_n;
    uint8_t modulus[VTPM_MODULUS_MAX];
};

/* Views into a TPMS_ATTEST over the whole SHA-256 bank. */
struct vtpm_quote {
    struct bytes nonce, pcr_digest;
};

/* Views into the runtime data of Azure's HCL report. */
struct vtpm_runtime {
    enum attest_kind kind;
    const EVP_MD *md; /* with which the hardware's report names the claims */
    struct bytes claims;
};

bool vtpm_is_envelope(struct bytes evidence);
enum err vtpm_envelope_parse(struct bytes evidence, struct vtpm_envelope *ret, struct explain *why);
enum err vtpm_quote_parse(struct bytes attest, struct vtpm_quote *ret, struct explain *why);
/* The bare signature within a TPMT_SIGNATURE. */
enum err vtpm_signature_parse(struct bytes tpmt, struct bytes *ret, struct explain *why);
enum err vtpm_public_parse(struct bytes tpmt, struct vtpm_key *ret, struct explain *why);
enum err vtpm_runtime_parse(struct bytes data, struct vtpm_runtime *ret, struct explain *why);
/* The key HCLAkPub of the runtime claims. */
enum err vtpm_claims_parse(struct bytes claims, struct vtpm_key *ret, struct explain *why);

#endif
