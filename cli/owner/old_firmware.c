// SPDX-License-Identifier: Apache-2.0
/*
 * Shows the security versions of a cloud's processors, and admits those that are below the policy.
 * emergency_rules.c says how far each rule must be relaxed. Before the bootstrap, AMD's minimums
 * are lowered in the first policy. Everything else needs an emergency, because a running cluster
 * refuses weaker rules (CAS-12), and because Intel's ratings change with time (ADR 296).
 */
#include "admin/policy_edit.h"
#include "cli/attest/firmware_check.h"
#include "cli/owner/emergency_rules.h"
#include "cli/owner/vms.h"
#include "os/json_field.h"
#include "trusted/attest/attest_record.h"
#include "trusted/cas/policy/cas_amd_fixes.h"

#include <stdlib.h>
#include <time.h>

enum {
    EMERGENCY_DAYS = 28, /* below the CAS's limit, in case our clock is ahead of the CAS's */
    LAUNCH_OFFSET = ATTEST_LAUNCH_BOOTLOADER - ATTEST_BOOTLOADER,
};

/* Emulated guests have no firmware to accept. */
static bool has_hardware(const struct owner_home *g)
{
    return g->cloud != NULL && g->cloud->kind != ATTEST_SOFTWARE;
}

bool old_firmware_is_acceptable(struct owner_home *g, json_t *machine, struct explain *why)
{
    struct cas_proof *proof = g->proof;
    json_t *machines, *rules;
    bool is_acceptable = false;
    char *amendment;

    if (!has_hardware(g) || machine == NULL) {
        return false;
    }
    machines = json_pack("[O]", machine);
    rules = emergency_rules(g->policy, machines);
    amendment = json_dumps(json_object_get(rules, "cas_evidence"), 0);
    if (amendment != NULL &&
        attest_policy_amend(&g->policy->role[CAS_ROLE_CAS].evidence, amendment, strlen(amendment),
                            &proof->policy, &(struct explain){{0}}) == OK) {
        cloud_ignore_firmware(g->cloud, &proof->policy);
        is_acceptable = cas_proof_judge(proof, why) == OK;
    }
    free(amendment);
    json_decref(rules);
    json_decref(machines);
    return is_acceptable;
}

/* ---- versions ---- */

static enum attest_product product_of(const json_t *machine)
{
    for (enum attest_product p = ATTEST_MILAN; p < ATTEST_PRODUCTS_N; p++) {
        if (field_is(machine, "product", attest_product_name(p))) {
            return p;
        }
    }
    return ATTEST_PRODUCT_UNKNOWN;
}

/* For AMD this is the lower of the present version and the one at the VM's launch. */
static uint32_t version_of(const json_t *machine, enum attest_svn svn)
{
    const json_t *numbers = json_object_get(machine, "numbers");
    uint64_t version = field_unsigned(numbers, attest_svn_name(svn));

    if (svn >= ATTEST_BOOTLOADER && svn < ATTEST_LAUNCH_BOOTLOADER) {
        const uint64_t at_launch = field_unsigned(numbers, attest_svn_name(svn + LAUNCH_OFFSET));

        version = at_launch < version ? at_launch : version;
    }
    return (uint32_t)version;
}

static bool has_alias_check(const json_t *machine)
{
    return (field_unsigned(machine, "flags_on") >> ATTEST_ALIAS_CHECK & 1) != 0;
}

static json_t *describe_amd(const json_t *machine)
{
    const struct cas_amd_machine m = {product_of(machine), version_of(machine, ATTEST_FIRMWARE),
                                      version_of(machine, ATTEST_MICROCODE),
                                      has_alias_check(machine)};
    struct explain lacks;

    cas_amd_missing_fixes(&m, &lacks);
    return json_pack("{s:o,s:s}", "versions",
                     json_sprintf("%s, bootloader %u, tee %u, snp %u, microcode %u",
                                  field_text(machine, "product"),
                                  version_of(machine, ATTEST_BOOTLOADER),
                                  version_of(machine, ATTEST_TEE), m.firmware, m.microcode),
                     "lacks", lacks.text);
}

static json_t *describe_intel(const json_t *machine)
{
    char lacks[ATTEST_ADVISORIES_MAX * (ATTEST_ADVISORY_LEN + 2) + 32] = "";
    const json_t *advisory;
    size_t i, n = 0;

    json_array_foreach(json_object_get(machine, "advisories"), i, advisory)
    {
        n += (size_t)snprintf(lacks + n, sizeof(lacks) - n, "%s%s", n == 0 ? "" : ", ",
                              json_string_value(advisory));
    }
    if (field_flag(machine, "more_advisories")) {
        (void)snprintf(lacks + n, sizeof(lacks) - n, "%sunknown advisories", n == 0 ? "" : ", ");
    }
    return json_pack("{s:o,s:s}", "versions",
                     json_sprintf("rated %s by Intel's evaluation %u",
                                  field_text(machine, "status"),
                                  version_of(machine, ATTEST_EVALUATION)),
                     "lacks", lacks);
}

json_t *old_firmware_describe(const json_t *machine)
{
    return field_is(machine, "kind", "snp") ? describe_amd(machine) : describe_intel(machine);
}

/* ---- what the policy refuses ---- */

/* Looks only at the rules for firmware, because the provider's registers may be new too. */
static bool meets(const json_t *machine, const struct attest_policy *rules)
{
    struct attest_review *review = rules == NULL ? NULL : calloc(1, sizeof(*review));
    uint32_t other_failures;
    bool is_met;

    if (review == NULL) {
        return false;
    }
    attest_record_judge(machine, NULL, rules, ATTEST_SKIP_FIRMWARE, review);
    other_failures = review->verdict.failures_n;
    attest_record_judge(machine, NULL, rules, 0, review);
    is_met = review->verdict.failures_n == other_failures;
    free(review);
    return is_met;
}

static void add_item(json_t *items, const char *item)
{
    (void)json_object_set_new(items, item, json_true());
}

static void add_minimums(json_t *items, const json_t *machine, const struct attest_tcb_rules *rules)
{
    const enum attest_product product = product_of(machine);
    const struct attest_minimums *m = &rules->minimums[product];

    for (enum attest_svn svn = 0; svn < ATTEST_SVNS_N; svn++) {
        const enum attest_svn named = svn >= ATTEST_LAUNCH_BOOTLOADER ? svn - LAUNCH_OFFSET : svn;
        char item[64];

        if ((ATTEST_PROGRAM_SVNS >> svn & 1) == 0 &&
            field_unsigned(json_object_get(machine, "numbers"), attest_svn_name(svn)) <
                m->min[svn]) {
            (void)snprintf(
                item, sizeof(item), "%s:%s=%u",
                field_text(machine, product == ATTEST_PRODUCT_UNKNOWN ? "kind" : "product"),
                attest_svn_name(named), version_of(machine, named));
            add_item(items, item);
        }
    }
}

static void add_items(json_t *items, const json_t *machine, const struct attest_tcb_rules *rules)
{
    const json_t *advisory;
    size_t i;

    add_minimums(items, machine, rules);
    if (field_is(machine, "kind", "snp")) {
        if ((rules->flags_required >> ATTEST_ALIAS_CHECK & 1) != 0 && !has_alias_check(machine)) {
            add_item(items, FIRMWARE_NO_ALIAS_CHECK);
        }
        return;
    }
    add_item(items, field_text(machine, "status"));
    json_array_foreach(json_object_get(machine, "advisories"), i, advisory)
    {
        add_item(items, json_string_value(advisory));
    }
    if (field_flag(machine, "more_advisories")) {
        add_item(items, FIRMWARE_UNKNOWN_ADVISORIES);
    }
}

json_t *old_firmware_items(const struct vms *v, uint32_t i)
{
    const struct cas_policy *policy = v->home->policy;
    const json_t *machine = v->at[i].machine;
    json_t *items = json_object();

    if (!has_hardware(v->home) || v->at[i].registers == NULL) {
        return items;
    }
    for (enum cas_role_kind role = 0; role < CAS_ROLES_N; role++) {
        const enum attest_kind kind = v->home->cloud->kind;
        const struct attest_policy *rules = &policy->role[role].evidence;

        if (rules->section[kind].given && !meets(machine, rules) &&
            !meets(machine, cas_policy_emergency(policy, role, kind, (uint64_t)time(NULL)))) {
            add_items(items, machine, &rules->section[kind].tcb);
        }
    }
    return items;
}

static bool is_behind(const struct vms *v, uint32_t i)
{
    json_t *items = old_firmware_items(v, i);
    const bool has_items = json_object_size(items) > 0;

    json_decref(items);
    return has_items;
}

bool old_firmware_is_refused(const struct vms *v)
{
    bool is_refused = false;

    for (uint32_t i = 0; i < vms_count(v); i++) {
        is_refused |= is_behind(v, i);
    }
    return is_refused;
}

/* ---- for the owner to read ---- */

void old_firmware_print_versions(const struct vms *v)
{
    for (uint32_t i = 0; i < vms_count(v); i++) {
        json_t *text;

        if (v->at[i].registers == NULL) {
            continue;
        }
        text = old_firmware_describe(v->at[i].machine);
        cli_print("  VM %u, %s: %s\n", i + 1, is_behind(v, i) ? "BELOW YOUR POLICY" : "accepted",
                  field_text(text, "versions"));
        if (!field_is(text, "lacks", "")) {
            cli_print("    lacks the fixes of %s\n", field_text(text, "lacks"));
        }
        json_decref(text);
    }
}

static bool lowers_first_policy(const struct owner_home *g)
{
    return g->cloud->kind == ATTEST_SNP && !owner_home_is_bootstrapped(g->dir);
}

void old_firmware_print_effect(const struct vms *v, const json_t *items)
{
    const bool needs_waiver = json_object_get(items, FIRMWARE_NO_ALIAS_CHECK) != NULL;
    const bool lowers = lowers_first_policy(v->home) && json_object_size(items) > needs_waiver;

    cli_print("\nA host without these fixes may be able to read your data through a published "
              "flaw.\n");
    if (lowers) {
        cli_print("If you accept, the policy's minimums become the versions of these VMs, until "
                  "you raise them.\n");
    }
    if (!lowers || needs_waiver) {
        cli_print("If you accept, an emergency admits this firmware for %d days%s.\n"
                  "'avocado owner emergency' extends it.\n",
                  EMERGENCY_DAYS,
                  v->home->policy->emergency.until_s != 0 ? ", and replaces the present one" : "");
    }
}

/* ---- the policy ---- */

static json_t *needed_rules(const struct vms *v)
{
    json_t *machines = json_array(), *rules;

    for (uint32_t i = 0; i < vms_count(v); i++) {
        if (v->at[i].registers != NULL) {
            (void)json_array_append(machines, v->at[i].machine);
        }
    }
    rules = emergency_rules(v->home->policy, machines);
    json_decref(machines);
    return rules;
}

static enum err lower_role(struct owner_home *g, const char *role, json_t *products,
                           struct explain *why)
{
    const json_t *minimums;
    const char *product;

    json_object_foreach(products, product, minimums)
    {
        const struct policy_rule rule = {role, "snp/products", product};
        char *value = json_dumps(minimums, 0);
        char *edited = value == NULL ? NULL : policy_edit_rule(g->policy_text, &rule, value);

        free(value);
        if (edited == NULL) {
            explain(why,
                    "the role %s has no entry %s under `products`; lower its minimums in "
                    "%s/policy.yaml yourself",
                    role, product, g->dir);
            return ERR_USAGE;
        }
        free(g->policy_text);
        g->policy_text = edited;
    }
    return OK;
}

static enum err lower_minimums(struct owner_home *g, const json_t *rules, struct explain *why)
{
    for (enum cas_role_kind role = 0; role < CAS_ROLES_N; role++) {
        char key[CAS_RULE_KEY_MAX];
        const json_t *snp;

        (void)snprintf(key, sizeof(key), "%s_evidence", cas_role_name(role));
        snp = json_object_get(json_object_get(rules, key), "snp");
        TRY(lower_role(g, cas_role_name(role), json_object_get(snp, "products"), why));
    }
    return owner_policy_parse(g, why);
}

static enum err declare_emergency(struct owner_home *g, json_t *rules, struct explain *why)
{
    char until[32];
    const struct emergency_block block = {
        attest_time_format((uint64_t)time(NULL) + EMERGENCY_DAYS * UINT64_C(86400), until),
        "the owner has accepted the old firmware of the cloud's hosts", rules};

    TRY(emergency_write(&g->policy_text, &block, why));
    return owner_policy_parse(g, why);
}

enum err old_firmware_admit(const struct vms *v, struct explain *why)
{
    json_t *rules;
    enum err err;

    if (lowers_first_policy(v->home)) {
        rules = needed_rules(v);
        err = lower_minimums(v->home, rules, why);
        json_decref(rules);
        if (err != OK || !old_firmware_is_refused(v)) {
            return err;
        }
    }
    rules = needed_rules(v);
    err = declare_emergency(v->home, rules, why);
    json_decref(rules);
    return err;
}
