// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ATTEST_VTPM_VTPM_JUDGE_H
#define TRUSTED_ATTEST_VTPM_VTPM_JUDGE_H

#include "trusted/attest/vtpm/vtpm_parse.h"

/* Follows the chain from the hardware's report, which `v` has judged and parsed, to the attestation
 * key, the quote, the PCRs and the nonce. Then `v` has the envelope's report data, and the PCRs as
 * registers. ATT-61 to ATT-65 */
void vtpm_judge(const struct vtpm_envelope *e, struct attest_verdict *v);

#endif
