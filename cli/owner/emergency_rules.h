// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_OWNER_EMERGENCY_RULES_H
#define CLI_OWNER_EMERGENCY_RULES_H

#include "trusted/cas/policy/cas_policy.h"

/*
 * The keys ROLE_evidence of an emergency that admits demoted firmware (CAS-13). `firmware` is that
 * list of the CAS's health, and may be NULL. The result is empty if there is nothing to relax.
 */
json_t *emergency_rules(const struct cas_policy *policy, const json_t *firmware);

#endif
