// SPDX-License-Identifier: Apache-2.0
/* Evidence with a virtual TPM. The input goes to each parser alone, and then to the verifier as an
 * envelope. Nothing may crash, and without collateral nothing may verify. */
#include "common/check.h"
#include "trusted/attest/vtpm/vtpm_parse.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void parse_alone(struct bytes b)
{
    struct vtpm_runtime runtime;
    struct vtpm_quote quote;
    struct vtpm_key key;
    struct bytes signature;

    if (vtpm_claims_parse(b, &key, NULL) == OK || vtpm_public_parse(b, &key, NULL) == OK) {
        CHECK(key.modulus_n >= VTPM_MODULUS_MIN && key.modulus_n <= VTPM_MODULUS_MAX);
    }
    CHECK(vtpm_runtime_parse(b, &runtime, NULL) != OK || runtime.claims.n < b.n);
    CHECK(vtpm_quote_parse(b, &quote, NULL) != OK || quote.pcr_digest.n == VTPM_SHA256_LEN);
    CHECK(vtpm_signature_parse(b, &signature, NULL) != OK || signature.n < b.n);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct attest_verdict v;
    struct attest_input in = {.evidence = {data, size}};

    parse_alone(in.evidence);
    if (attest_kind_guess(in.evidence, &in.kind) == OK) {
        attest_verify(&in, &v);
        CHECK(!v.verifies && v.failures_n > 0);
        CHECK(!v.parsed || v.report_data.n == VTPM_REPORT_DATA_LEN);
    }
    return 0;
}
