// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_POLICY_CAS_POLICY_GUESTS_H
#define TRUSTED_CAS_POLICY_CAS_POLICY_GUESTS_H

/* What hosts may do, for cas_policy.c: `addresses` of the role `cas` (QRM-31), and `operator`. */

#include "trusted/cas/policy/cas_policy.h"
#include "trusted/config/schema.h"

/* MALFORMED */
enum err cas_policy_get_guests(struct schema *s, enum cas_role_kind role, char *const *addresses,
                               uint32_t n, struct cas_policy *to);
enum err cas_policy_get_operator(const struct schema *s, const char *text, struct cas_policy *to);

#endif
