// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_POLICY_CAS_AMD_FIXES_H
#define TRUSTED_CAS_POLICY_CAS_AMD_FIXES_H

#include "trusted/attest/attest_policy.h"

struct cas_amd_machine {
    enum attest_product product;
    uint32_t firmware, microcode;
    bool has_alias_check;
};

/* Lists the bulletins whose fixes the machine lacks, with commas. Empty if there is none. */
void cas_amd_missing_fixes(const struct cas_amd_machine *machine, struct explain *to);

#endif
