// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ATTEST_ATTEST_POLICY_SCHEMA_H
#define TRUSTED_ATTEST_ATTEST_POLICY_SCHEMA_H

/* The keys of a policy, and their values as text before they are judged. ATT-31 */

#include "trusted/attest/attest.h"
#include "trusted/config/schema.h"

/* The registers of the TEE come first, then the vTPM's key, then its PCRs. */
enum { ATTEST_LIST_VTPM_KEY = 11, ATTEST_LIST_PCR0, ATTEST_LISTS_MAX = ATTEST_REGISTERS_MAX };

struct attest_raw_list {
    char **v;
    uint32_t n;
};

struct attest_raw_section {
    char *debug, *migration, *collateral_max_age, *report_data, *isvprodid, *crl, *vmpl_max;
    char *attributes_set, *attributes_clear, *mitigations_set, *vtpm, *role_binding;
    struct attest_raw_list tcb_statuses, advisories_allowed, advisories_forbidden;
    struct attest_raw_list platform_required, platform_forbidden;
    struct attest_raw_list list[ATTEST_LISTS_MAX];
    char *minimum[ATTEST_SVNS_N];
    struct attest_raw_products *products;
};

struct attest_raw_products {
    struct attest_raw_section *of[ATTEST_PRODUCTS_N]; /* minimums only */
};

struct attest_raw_policy {
    char *version;
    struct attest_raw_section *section[ATTEST_KINDS_N];
};

struct attest_register_key {
    const char *name;
    uint8_t n; /* bytes; 0: text */
};

extern const cyaml_schema_value_t attest_policy_schema;

/* The register that attest_raw_section.list[at] holds for this kind. */
struct attest_register_key attest_register_key(enum attest_kind kind, size_t at);
/* ATT-42: the first of these keys that an amendment may not have, or NULL. */
const char *attest_keys_fixed(const struct yaml_scan *scan);

#endif
