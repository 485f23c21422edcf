// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_POLICY_CAS_POLICY_ACCESS_LOG_H
#define TRUSTED_CAS_POLICY_CAS_POLICY_ACCESS_LOG_H

/* Parses the policy's mapping `access_log`, for cas_policy.c. */

#include "trusted/cas/policy/cas_policy.h"
#include "trusted/config/schema.h"

struct raw_access_log {
    char *size;
    char **prefixes;
    uint32_t prefixes_count;
};
extern const cyaml_schema_field_t cas_access_log_fields[];

/* Call it after the configuration was read. `raw` may be NULL. MALFORMED */
enum err cas_policy_get_access_log(const struct schema *s, const struct raw_access_log *raw,
                                   struct cas_policy *to);

#endif
