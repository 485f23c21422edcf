// SPDX-License-Identifier: Apache-2.0
/* What a role of a parsed policy admits. */
#include "trusted/cas/policy/cas_policy.h"

bool cas_role_names_program(const struct cas_role *role, enum attest_kind kind,
                            const uint8_t hash[static MEASUREMENT_LEN])
{
    const struct attest_section *s = &role->evidence.section[kind];

    for (uint32_t i = 0; kind != ATTEST_SGX && i < role->executables_n; i++) {
        if (memcmp(role->executable[i], hash, MEASUREMENT_LEN) == 0) {
            return true;
        }
    }
    if (kind != ATTEST_SGX && kind != ATTEST_SOFTWARE) {
        return false;
    }
    for (uint32_t i = 0; i < s->registers_n; i++) {
        for (uint32_t k = 0; strcmp(s->reg[i].name, "mrenclave") == 0 && k < s->reg[i].n; k++) {
            if (memcmp(s->reg[i].allowed[k].b, hash, MEASUREMENT_LEN) == 0) {
                return true;
            }
        }
    }
    return false;
}

const struct attest_policy *cas_policy_emergency(const struct cas_policy *p,
                                                 enum cas_role_kind role, enum attest_kind kind,
                                                 uint64_t now_s)
{
    const struct attest_policy *rules = &p->emergency.evidence[role];

    return now_s < p->emergency.until_s && rules->section[kind].given ? rules : NULL;
}

void cas_policy_roots(const struct cas_policy *p, enum attest_kind kind, struct attest_roots *ret)
{
    if (kind == ATTEST_SOFTWARE) {
        *ret = p->software_roots;
    } else {
        attest_roots_vendor(kind, ret);
    }
}
