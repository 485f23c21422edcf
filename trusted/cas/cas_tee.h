// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_CAS_TEE_H
#define TRUSTED_CAS_CAS_TEE_H

/* CAS-80: which TEE a member runs in, by the evidence that was accepted for it. */

#include "trusted/attest/attest.h"

#include <jansson.h>

/* A kind of evidence; then "+azure" or "+host" if a vTPM vouches for the kernel, and "-debug" if
 * its host may look inside. "": admitted by an earlier release, which did not record it. */
struct cas_tee {
    char name[16];
};

struct cas_tee cas_tee_of(enum attest_kind kind, enum attest_vtpm vtpm, bool is_debug);
struct cas_tee cas_tee_read(const json_t *row);
/* Sets "tee", "protected", and with a vTPM "trusts". */
void cas_tee_describe(const struct cas_tee *tee, json_t *to);
/* Sets "protected" and "protected_parts" from what `health` says of replicas, members of the CAS,
 * gateways and the policy. */
void cas_tee_summarize(const struct cas_tee *own, json_t *health);

#endif
