// SPDX-License-Identifier: Apache-2.0
/*
 * Chooses what `avocado owner emergency` relaxes: the statuses that a demotion leads to, and the
 * minimums down to what the cluster's machines have. Programs, platform flags and forbidden
 * advisories stay as the owner has set them.
 */
#include "cli/owner/emergency_rules.h"

#include "os/json_field.h"

#include <stdio.h>
#include <stdlib.h>

static uint32_t relaxed_statuses(uint32_t accepted, enum attest_kind kind, const json_t *firmware)
{
    const uint32_t configuration =
        1U << ATTEST_TCB_CONFIGURATION | 1U << ATTEST_TCB_CONFIGURATION_SW_HARDENING;
    uint32_t statuses = accepted | 1U << ATTEST_TCB_SW_HARDENING | 1U << ATTEST_TCB_OUT_OF_DATE;
    const json_t *entry;
    size_t i;

    if (kind == ATTEST_TDX) {
        statuses |= 1U << ATTEST_TCB_RELAUNCH;
    }
    if ((accepted & configuration) != 0) {
        statuses |= configuration | 1U << ATTEST_TCB_OUT_OF_DATE_CONFIGURATION;
    }
    json_array_foreach(firmware, i, entry)
    {
        enum attest_tcb status;

        if (field_is(entry, "kind", attest_kind_name(kind)) &&
            attest_tcb_parse(field_text(entry, "tcb_status"), &status) &&
            status != ATTEST_TCB_REVOKED && status != ATTEST_TCB_NOT_SUPPORTED) {
            statuses |= 1U << status;
        }
    }
    return statuses;
}

static uint64_t lowest(const json_t *firmware, enum attest_kind kind, enum attest_product product,
                       enum attest_svn svn)
{
    const char *product_name =
        product == ATTEST_PRODUCT_UNKNOWN ? "" : attest_product_name(product);
    uint64_t value = UINT64_MAX;
    const json_t *entry;
    size_t i;

    json_array_foreach(firmware, i, entry)
    {
        const json_t *found =
            json_object_get(json_object_get(entry, "numbers"), attest_svn_name(svn));

        if (field_is(entry, "kind", attest_kind_name(kind)) &&
            field_is(entry, "product", product_name) && json_is_integer(found) &&
            (uint64_t)json_integer_value(found) < value) {
            value = (uint64_t)json_integer_value(found);
        }
    }
    return value;
}

/* Returns NULL if no machine is below a minimum. Otherwise all are written, because a minimum of
 * the reported TCB would also set that of the launch. */
static json_t *relaxed_minimums(const struct attest_minimums *m, enum attest_kind kind,
                                enum attest_product product, const json_t *firmware)
{
    json_t *keys = json_object();
    bool is_lower = false;

    for (enum attest_svn svn = 0; svn < ATTEST_SVNS_N; svn++) {
        const uint64_t found = lowest(firmware, kind, product, svn);
        char key[CAS_RULE_KEY_MAX];

        if (((m->given & ~(uint32_t)ATTEST_PROGRAM_SVNS) >> svn & 1) != 0) {
            (void)snprintf(key, sizeof(key), "%s_min", attest_svn_name(svn));
            field_set_unsigned(keys, key, found < m->min[svn] ? found : m->min[svn]);
            is_lower |= found < m->min[svn];
        }
    }
    if (!is_lower) {
        json_decref(keys);
        return NULL;
    }
    return keys;
}

static json_t *intel_section(const struct attest_tcb_rules *rules, enum attest_kind kind,
                             const json_t *firmware)
{
    const uint32_t statuses = relaxed_statuses(rules->statuses, kind, firmware);
    json_t *section = json_pack("{s:[],s:[s]}", "tcb_statuses", "advisories_allowed", "waived");

    for (enum attest_tcb status = ATTEST_TCB_UP_TO_DATE; status < ATTEST_TCB_N; status++) {
        if ((statuses >> status & 1) != 0) {
            (void)json_array_append_new(json_object_get(section, "tcb_statuses"),
                                        json_string(attest_tcb_name(status)));
        }
    }
    (void)json_object_update_new(section, relaxed_minimums(&rules->minimums[ATTEST_PRODUCT_UNKNOWN],
                                                           kind, ATTEST_PRODUCT_UNKNOWN, firmware));
    return section;
}

/* Returns NULL if there is nothing to relax. */
static json_t *amd_section(const struct attest_tcb_rules *rules, const json_t *firmware)
{
    json_t *products = json_object(), *section = NULL;

    for (enum attest_product p = ATTEST_MILAN; p < ATTEST_PRODUCTS_N; p++) {
        if ((rules->products >> p & 1) != 0) {
            (void)json_object_set_new(
                products, attest_product_name(p),
                relaxed_minimums(&rules->minimums[p], ATTEST_SNP, p, firmware));
        }
    }
    if (json_object_size(products) > 0) {
        section = json_pack("{s:O}", "products", products);
    }
    json_decref(products);
    return section;
}

json_t *emergency_rules(const struct cas_policy *policy, const json_t *firmware)
{
    json_t *keys = json_object();

    for (enum cas_role_kind role = 0; role < CAS_ROLES_N; role++) {
        json_t *rules = json_pack("{s:i}", "version", 2);
        char key[CAS_RULE_KEY_MAX];

        for (enum attest_kind kind = ATTEST_SGX; kind < ATTEST_KINDS_N; kind++) {
            const struct attest_section *s = &policy->role[role].evidence.section[kind];

            if (s->given) {
                (void)json_object_set_new(rules, attest_kind_name(kind),
                                          kind == ATTEST_SNP
                                              ? amd_section(&s->tcb, firmware)
                                              : intel_section(&s->tcb, kind, firmware));
            }
        }
        if (json_object_size(rules) > 1) {
            (void)snprintf(key, sizeof(key), "%s_evidence", cas_role_name(role));
            (void)json_object_set(keys, key, rules);
        }
        json_decref(rules);
    }
    return keys;
}
