// SPDX-License-Identifier: Apache-2.0
/* Finds rules that are valid but unsafe, so that status and the tools can warn of them (ATT-69). */
#include "trusted/cas/policy/cas_policy.h"

#include "trusted/cas/policy/cas_amd_fixes.h"
#include "trusted/config/explain.h"

#include <stdcountof.h>
#include <stdio.h>

/*
 * AMD's fixes as of January 2027; docs/security/attestation.md says how certain each number is.
 * Variants such as Milan-X and Siena number their microcode separately, and a policy that gives
 * exactly a variant's number is taken to be for that variant. A product without a number lacks the
 * fix at every version, unless it is marked as unaffected.
 */
static const struct fix {
    const char *bulletin;
    bool is_default; /* New rules require it. Many hosts still lack the others. */
    bool needs_alias_check;
    struct {
        uint32_t firmware, microcode, of_variant[2];
        bool is_unaffected;
    } on[ATTEST_PRODUCTS_N];
} fixes[] = {
    {"AMD-SB-3015", .is_default = true, .needs_alias_check = true},
    {"AMD-SB-3020", .is_default = true,
     .on = {[ATTEST_MILAN] = {.firmware = 27},
            [ATTEST_GENOA] = {.firmware = 27},
            [ATTEST_TURIN] = {.firmware = 4}}},
    {"AMD-SB-3027", .is_default = true,
     .on = {[ATTEST_MILAN] = {.microcode = 222, .of_variant = {71}},
            [ATTEST_GENOA] = {.microcode = 86, .of_variant = {81, 27}},
            [ATTEST_TURIN] = {.microcode = 81, .of_variant = {78}}}},
    /* AMD has withdrawn the numbers of these two. Lower versions lack the fixes, but these ones do
     * not prove that the BIOS has its part. */
    {"AMD-SB-3030", .on = {[ATTEST_MILAN] = {.firmware = 29},
                           [ATTEST_GENOA] = {.firmware = 28},
                           [ATTEST_TURIN] = {.firmware = 5}}},
    {"AMD-SB-3034", .on = {[ATTEST_MILAN] = {.firmware = 29},
                           [ATTEST_GENOA] = {.firmware = 28},
                           [ATTEST_TURIN] = {.firmware = 5}}},
    {"AMD-SB-3045",
     .on = {[ATTEST_GENOA] = {.is_unaffected = true}, [ATTEST_TURIN] = {.is_unaffected = true}}},
    {"AMD-SB-3059", .on = {[ATTEST_MILAN] = {.firmware = 31},
                           [ATTEST_GENOA] = {.firmware = 30},
                           [ATTEST_TURIN] = {.firmware = 8}}},
    {"AMD-SB-3061", .on = {[ATTEST_GENOA] = {.microcode = 91, .of_variant = {31}},
                           [ATTEST_TURIN] = {.microcode = 118}}},
};
static const struct fix *const fixes_end = fixes + countof(fixes);

static uint32_t larger(uint32_t a, uint32_t b)
{
    return a > b ? a : b;
}

static void append(struct explain *to, const char *separator, const char *text)
{
    const size_t n = strlen(to->text);

    (void)snprintf(to->text + n, sizeof(to->text) - n, "%s%s", n == 0 ? "" : separator, text);
}

void cas_amd_minimums_format(uint32_t products, bool is_default, struct explain *to)
{
    struct explain list = {""}, entry;

    for (enum attest_product p = ATTEST_MILAN; p < ATTEST_PRODUCTS_N; p++) {
        uint32_t firmware = 0, microcode = 0;

        for (const struct fix *f = fixes; f < fixes_end && (f->is_default || !is_default); f++) {
            firmware = larger(firmware, f->on[p].firmware);
            microcode = larger(microcode, f->on[p].microcode);
        }
        if ((products >> p & 1) != 0) {
            explain(&entry, "%s: {snp_min: %u, microcode_min: %u}", attest_product_name(p),
                    firmware, microcode);
            append(&list, ", ", entry.text);
        }
    }
    explain(to, "products: {%s}", list.text);
}

/* A variant's number for a later fix includes the earlier ones. */
static bool has_microcode(const struct fix *fix, enum attest_product product, uint32_t minimum)
{
    for (const struct fix *f = fix; f < fixes_end && minimum != 0; f++) {
        if (minimum == f->on[product].of_variant[0] || minimum == f->on[product].of_variant[1]) {
            return true;
        }
    }
    return minimum >= fix->on[product].microcode;
}

static bool is_version_unknown(const struct fix *f, enum attest_product product)
{
    return !f->needs_alias_check && !f->on[product].is_unaffected && f->on[product].firmware == 0 &&
           f->on[product].microcode == 0;
}

void cas_amd_missing_fixes(const struct cas_amd_machine *machine, struct explain *to)
{
    to->text[0] = '\0';
    for (const struct fix *f = fixes; f < fixes_end; f++) {
        if (is_version_unknown(f, machine->product) ||
            machine->firmware < f->on[machine->product].firmware ||
            !has_microcode(f, machine->product, machine->microcode) ||
            (f->needs_alias_check && !machine->has_alias_check)) {
            append(to, ", ", f->bulletin);
        }
    }
}

static bool requires_alias_check(const struct attest_tcb_rules *rules)
{
    return (rules->flags_required >> ATTEST_ALIAS_CHECK & 1) != 0;
}

static bool requires_fix(const struct attest_tcb_rules *rules, const struct fix *f)
{
    for (enum attest_product p = ATTEST_MILAN; p < ATTEST_PRODUCTS_N; p++) {
        const uint32_t *min = rules->minimums[p].min;

        if ((rules->products >> p & 1) != 0 &&
            (is_version_unknown(f, p) || min[ATTEST_FIRMWARE] < f->on[p].firmware ||
             min[ATTEST_LAUNCH_FIRMWARE] < f->on[p].firmware ||
             !has_microcode(f, p, min[ATTEST_MICROCODE]) ||
             !has_microcode(f, p, min[ATTEST_LAUNCH_MICROCODE]))) {
            return false;
        }
    }
    return !f->needs_alias_check || requires_alias_check(rules);
}

bool cas_policy_accepts_old_firmware(const struct cas_policy *p, struct explain *why)
{
    for (enum cas_role_kind role = 0; role < CAS_ROLES_N; role++) {
        const struct attest_section *s = &p->role[role].evidence.section[ATTEST_SNP];
        struct explain missing = {""}, minimums;

        for (const struct fix *f = fixes; s->given && f < fixes_end; f++) {
            if (!requires_fix(&s->tcb, f)) {
                append(&missing, ", ", f->bulletin);
            }
        }
        if (missing.text[0] != '\0') {
            cas_amd_minimums_format(s->tcb.products, false, &minimums);
            explain(
                why,
                "the role %s accepts SEV-SNP hosts without the fixes of %s, so a host can break "
                "into a guest; %sonce your hosts are patched, set %s%s",
                cas_role_name(role), missing.text,
                cas_rules_admit_milan(&p->role[role].evidence)
                    ? "no Milan is known to have them all; "
                    : "",
                requires_alias_check(&s->tcb) ? "" : CAS_AMD_ALIAS_RULE " and ", minimums.text);
            return true;
        }
    }
    return false;
}

bool cas_rules_admit_milan(const struct attest_policy *rules)
{
    const struct attest_section *s = &rules->section[ATTEST_SNP];

    return s->given && (s->tcb.products >> ATTEST_MILAN & 1) != 0;
}

void cas_milan_explain(struct explain *why)
{
    explain(why, "the policy admits AMD Milan: " CAS_MILAN_RISK ". Move to Genoa, Turin or Intel "
                 "TDX, use 'avocado policy edit' to give every role a rule `products` without "
                 "Milan, and run 'avocado rotate all' (docs/security/attestation.md#milan)");
}

/* An emergency cannot add a product (ATT-42), so its rules need no check. */
bool cas_policy_admits_milan(const struct cas_policy *p, struct explain *why)
{
    for (enum cas_role_kind role = 0; role < CAS_ROLES_N; role++) {
        if (cas_rules_admit_milan(&p->role[role].evidence)) {
            cas_milan_explain(why);
            return true;
        }
    }
    return false;
}

static bool is_open_to_any_processor(const struct attest_section *s)
{
    return s->given && !attest_section_names(s, "ppid") && !attest_section_names(s, "chip_id") &&
           !attest_section_names(s, "csp_id") && !attest_section_names(s, "vtpm_key");
}

bool cas_policy_admits_any_processor(const struct cas_policy *p)
{
    for (enum cas_role_kind role = 0; role < CAS_ROLES_N; role++) {
        const struct attest_section *sections = p->role[role].evidence.section;

        if (is_open_to_any_processor(&sections[ATTEST_SGX]) ||
            is_open_to_any_processor(&sections[ATTEST_TDX]) ||
            is_open_to_any_processor(&sections[ATTEST_SNP])) {
            return true;
        }
    }
    return false;
}

/* True if both lists are for the same register, and have no value in common. */
static bool are_disjoint(const struct attest_register *a, const struct attest_register *b)
{
    bool disjoint = strcmp(a->name, b->name) == 0;

    for (uint32_t i = 0; disjoint && i < a->n; i++) {
        for (uint32_t k = 0; disjoint && k < b->n; k++) {
            disjoint = memcmp(&a->allowed[i], &b->allowed[k], sizeof(a->allowed[i])) != 0;
        }
    }
    return disjoint;
}

static bool overlap(const struct attest_section *a, const struct attest_section *b)
{
    bool differ = !a->given || !b->given || a->vtpm != b->vtpm ||
                  (a->requires_role_binding && b->requires_role_binding) ||
                  (a->has_isvprodid && b->has_isvprodid && a->isvprodid != b->isvprodid);

    for (uint32_t i = 0; !differ && i < a->registers_n; i++) {
        for (uint32_t k = 0; !differ && k < b->registers_n; k++) {
            differ = are_disjoint(&a->reg[i], &b->reg[k]);
        }
    }
    return !differ;
}

/* A LAS is left out, because it shares its guest with the programs for which it vouches. */
bool cas_policy_mixes_roles(const struct cas_policy *p, struct explain *why)
{
    static const enum cas_role_kind roles[] = {CAS_ROLE_GATEWAY, CAS_ROLE_CAS, CAS_ROLE_REPLICA};

    for (size_t i = 0; i < 3; i++) {
        const enum cas_role_kind a = roles[i], b = roles[(i + 1) % 3];

        for (enum attest_kind kind = ATTEST_SGX; kind < ATTEST_SOFTWARE; kind++) {
            if (overlap(&p->role[a].evidence.section[kind], &p->role[b].evidence.section[kind])) {
                explain(why,
                        "the same %s evidence passes for the roles %s and %s, so a flaw in one "
                        "exposes the keys of both; give each role its own enclave or VM image",
                        attest_kind_name(kind), cas_role_name(a), cas_role_name(b));
                return true;
            }
        }
    }
    return false;
}
