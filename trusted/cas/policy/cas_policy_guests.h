// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_POLICY_CAS_POLICY_GUESTS_H
#define TRUSTED_CAS_POLICY_CAS_POLICY_GUESTS_H

/* The key `addresses` of the role `cas`, for cas_policy.c. QRM-31 */

#include "trusted/cas/policy/cas_policy.h"
#include "trusted/config/schema.h"

/* MALFORMED */
RESULT cas_policy_get_guests(struct schema *s, enum cas_role_kind role, char *const *addresses,
                             uint32_t n, struct cas_policy *to);

#endif
