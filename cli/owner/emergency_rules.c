// SPDX-License-Identifier: Apache-2.0
/*
 * Chooses what `avocado owner emergency` relaxes: the statuses, advisories and minimums, each as
 * far as the cluster's machines need it, and AMD's alias check, which comes with a firmware update.
 * Programs, other platform flags and forbidden advisories stay as the owner has set them.
 */
#include "cli/owner/emergency_rules.h"

#include "admin/cli.h"
#include "admin/policy_edit.h"
#include "client/login/cas_proof.h"
#include "os/json_field.h"
#include "trusted/attest/attest_record.h"

#include <stdio.h>
#include <stdlib.h>

enum { EVIDENCE_MS = 5000 };

/* An empty list would leave the role's own rule in force, so "none" takes a name that Intel does
 * not use. */
static const char no_advisory[] = "INTEL-SA-00000";
static const char any_advisory[] = "waived";

/* The statuses that a demotion can lead to. */
static uint32_t demoted_statuses(uint32_t accepted, enum attest_kind kind)
{
    const uint32_t configuration =
        1U << ATTEST_TCB_CONFIGURATION | 1U << ATTEST_TCB_CONFIGURATION_SW_HARDENING;
    uint32_t statuses = 1U << ATTEST_TCB_SW_HARDENING | 1U << ATTEST_TCB_OUT_OF_DATE;

    if (kind == ATTEST_TDX) {
        statuses |= 1U << ATTEST_TCB_RELAUNCH;
    }
    if ((accepted & configuration) != 0) {
        statuses |= configuration | 1U << ATTEST_TCB_OUT_OF_DATE_CONFIGURATION;
    }
    return statuses;
}

static bool contains(const json_t *list, const json_t *item)
{
    const json_t *each;
    size_t i;

    json_array_foreach(list, i, each)
    {
        if (json_equal(each, item)) {
            return true;
        }
    }
    return false;
}

/* What the machines of one kind of evidence need. */
struct needs {
    uint32_t statuses;
    json_t *advisories;
    bool has_unknown_advisories;
};

static void add_needs(struct needs *n, const json_t *machine)
{
    const json_t *advisories = json_object_get(machine, "advisories");
    enum attest_tcb status;
    json_t *id;
    size_t i;

    if (!attest_tcb_parse(field_text(machine, "tcb_status"), &status) ||
        status == ATTEST_TCB_REVOKED || status == ATTEST_TCB_NOT_SUPPORTED) {
        return;
    }
    n->statuses |= 1U << status;
    n->has_unknown_advisories |= advisories == NULL || field_flag(machine, "more_advisories");
    json_array_foreach(advisories, i, id)
    {
        if (!contains(n->advisories, id)) {
            (void)json_array_append(n->advisories, id);
        }
    }
}

static struct needs needs_of(const json_t *firmware, enum attest_kind kind, uint32_t accepted)
{
    struct needs n = {.advisories = json_array()};
    const json_t *machine;
    size_t i;

    if (firmware == NULL) {
        n.statuses = demoted_statuses(accepted, kind);
        n.has_unknown_advisories = true;
    }
    json_array_foreach(firmware, i, machine)
    {
        if (field_is(machine, "kind", attest_kind_name(kind))) {
            add_needs(&n, machine);
        }
    }
    if (n.has_unknown_advisories || json_array_size(n.advisories) > ATTEST_LISTED_MAX) {
        (void)json_array_clear(n.advisories);
        (void)json_array_append_new(n.advisories, json_string(any_advisory));
    } else if (json_array_size(n.advisories) == 0) {
        (void)json_array_append_new(n.advisories, json_string(no_advisory));
    }
    return n;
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
    const struct needs needs = needs_of(firmware, kind, rules->statuses);
    const uint32_t statuses = rules->statuses | needs.statuses;
    json_t *section =
        json_pack("{s:[],s:o}", "tcb_statuses", "advisories_allowed", needs.advisories);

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

/* The CAS's health has no flags, so its machines keep a waiver that the present emergency has. */
static bool lacks_alias_check(const json_t *firmware, const struct attest_section *present)
{
    const uint32_t flag = 1U << ATTEST_ALIAS_CHECK;
    const json_t *machine;
    bool lacks = false;
    size_t i;

    json_array_foreach(firmware, i, machine)
    {
        if (!field_is(machine, "kind", attest_kind_name(ATTEST_SNP))) {
            continue;
        }
        if (json_object_get(machine, "flags_on") != NULL) {
            lacks |= (field_unsigned(machine, "flags_on") & flag) == 0;
        } else {
            lacks |= present->given && (present->tcb.flags_required & flag) == 0;
        }
    }
    return lacks;
}

static json_t *flags_without_alias_check(uint32_t required)
{
    json_t *flags = json_array();

    for (enum attest_flag flag = 0; flag < ATTEST_FLAGS_N; flag++) {
        if (flag != ATTEST_ALIAS_CHECK && (required >> flag & 1) != 0) {
            (void)json_array_append_new(flags, json_string(attest_flag_name(flag)));
        }
    }
    if (json_array_size(flags) == 0) {
        (void)json_array_append_new(flags, json_string("waived"));
    }
    return flags;
}

/* Returns NULL if there is nothing to relax. */
static json_t *amd_section(const struct cas_policy *policy, enum cas_role_kind role,
                           const json_t *firmware)
{
    const struct attest_tcb_rules *rules = &policy->role[role].evidence.section[ATTEST_SNP].tcb;
    json_t *products = json_object(), *section = json_object();

    for (enum attest_product p = ATTEST_MILAN; p < ATTEST_PRODUCTS_N; p++) {
        if ((rules->products >> p & 1) != 0) {
            (void)json_object_set_new(
                products, attest_product_name(p),
                relaxed_minimums(&rules->minimums[p], ATTEST_SNP, p, firmware));
        }
    }
    if (json_object_size(products) > 0) {
        (void)json_object_set(section, "products", products);
    }
    json_decref(products);
    if ((rules->flags_required >> ATTEST_ALIAS_CHECK & 1) != 0 &&
        lacks_alias_check(firmware, &policy->emergency.evidence[role].section[ATTEST_SNP])) {
        (void)json_object_set_new(section, "platform_required",
                                  flags_without_alias_check(rules->flags_required));
    }
    if (json_object_size(section) == 0) {
        json_decref(section);
        return NULL;
    }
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
                                              ? amd_section(policy, role, firmware)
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

/* ---- the policy's text ---- */

/* JSON is YAML too, and quotes whatever the reason contains. */
static int write_block(const struct emergency_block *block, FILE *f)
{
    json_t *reason = json_string(block->reason), *rules;
    const char *key;
    int failed;

    (void)fprintf(f, "emergency:\n  until: %s\n  reason: ", block->until);
    failed = json_dumpf(reason, f, JSON_ENCODE_ANY);
    json_decref(reason);
    json_object_foreach(block->rules, key, rules)
    {
        (void)fprintf(f, "\n  %s: |\n    ", key);
        failed |= json_dumpf(rules, f, 0);
    }
    return fputc('\n', f) == EOF ? -1 : failed;
}

enum err emergency_write(char **policy, const struct emergency_block *block, struct explain *why)
{
    char *rest = policy_edit_top(*policy, "emergency", NULL), *text = NULL;
    struct cas_policy *checked = NULL;
    size_t n = 0;
    FILE *f = rest == NULL ? NULL : open_memstream(&text, &n);
    int failed = -1;

    if (f != NULL) {
        (void)fprintf(f, "%s%s", rest, rest[strlen(rest) - 1] == '\n' ? "" : "\n");
        failed = block->rules == NULL ? 0 : write_block(block, f);
        failed |= fclose(f);
    }
    free(rest);
    explain(why, "cannot write the emergency into the policy; use 'avocado policy edit'");
    if (failed != 0 || cas_policy_parse(text, n, &checked, why) != OK) {
        free(text);
        return ERR_USAGE;
    }
    cas_policy_free(checked);
    free(*policy);
    *policy = text;
    return OK;
}

/* ---- without a CAS that serves ---- */

json_t *emergency_describe_machine(const struct attest_verdict *verdict)
{
    json_t *record = attest_record_make(verdict);

    (void)json_object_set(record, "tcb_status", json_object_get(record, "status"));
    return record;
}

static void ask_machine(const struct cas_policy *policy, const char *address, json_t *firmware,
                        json_t *failures)
{
    struct cas_proof *proof = calloc(1, sizeof(*proof));
    struct explain why;

    if (proof == NULL) {
        return;
    }
    proof->policy = policy->role[CAS_ROLE_CAS].evidence;
    proof->software_roots = policy->software_roots;
    if (cas_proof_ask(proof, address, EVIDENCE_MS, &why) == OK &&
        (cas_proof_judge(proof, &why) == OK || proof->verdict.verifies)) {
        (void)json_array_append_new(firmware, emergency_describe_machine(&proof->verdict));
    } else {
        (void)json_array_append_new(
            failures, json_sprintf("the firmware at %s is not known: %s", address, why.text));
    }
    cas_proof_end(proof);
    free(proof);
}

json_t *emergency_ask_machines(const struct cas_policy *policy, const char *via,
                               struct explain *why)
{
    json_t *firmware = json_array(), *failures = json_array();

    for (uint32_t i = 0; i < policy->guests_n; i++) {
        ask_machine(policy, policy->guest[i], firmware, failures);
        if (strcmp(via, policy->guest[i]) == 0) {
            via = "";
        }
    }
    if (via[0] != '\0') {
        ask_machine(policy, via, firmware, failures);
    }
    if (json_array_size(firmware) == 0) {
        json_decref(firmware);
        firmware = NULL;
    }
    for (size_t i = 0; i < json_array_size(failures); i++) {
        explain(why, "%s", json_string_value(json_array_get(failures, i)));
        if (firmware != NULL) {
            cli_error("warning: %s", why->text);
        }
    }
    json_decref(failures);
    return firmware;
}

/* ---- for the owner to read ---- */

static void print_list(const char *title, const json_t *list)
{
    const json_t *item;
    size_t i;

    cli_print(" %s", title);
    json_array_foreach(list, i, item)
    {
        const char *text = json_string_value(item);

        if (strcmp(text, no_advisory) == 0) {
            text = "none";
        } else if (strcmp(text, any_advisory) == 0) {
            text = "ANY";
        }
        cli_print("%s %s", i == 0 ? "" : ",", text);
    }
    cli_print(";");
}

static void print_section(const char *name, json_t *section)
{
    const char *key;
    json_t *value;

    cli_print("  %s:", name);
    json_object_foreach(section, key, value)
    {
        if (strcmp(key, "platform_required") == 0) {
            cli_print(" no alias check;");
        } else if (json_is_array(value)) {
            print_list(strcmp(key, "tcb_statuses") == 0 ? "statuses" : "advisories", value);
        } else {
            cli_print(" %s %lld;", key, (long long)json_integer_value(value));
        }
    }
    cli_print("\n");
}

/* The distinct sections of all roles, each as [name, section]. For AMD the name is the product. */
static json_t *distinct_sections(const json_t *rules)
{
    json_t *all = json_array(), *copy = json_deep_copy(rules), *role, *section;
    const char *key, *name;

    json_object_foreach(copy, key, role)
    {
        json_t *snp = json_object_get(role, "snp");

        (void)json_object_update(role, json_object_get(snp, "products"));
        (void)json_object_del(snp, "products");
        if (json_object_size(snp) == 0) {
            (void)json_object_del(role, "snp");
        }
        (void)json_object_del(role, "version");
        json_object_foreach(role, name, section)
        {
            json_t *entry = json_pack("[s,O]", name, section);

            if (!contains(all, entry)) {
                (void)json_array_append(all, entry);
            }
            json_decref(entry);
        }
    }
    json_decref(copy);
    return all;
}

bool emergency_rules_are_unlimited(const json_t *rules)
{
    json_t *sections = distinct_sections(rules), *any = json_string(any_advisory), *entry;
    bool is_unlimited = false;
    size_t i;

    json_array_foreach(sections, i, entry)
    {
        is_unlimited |=
            contains(json_object_get(json_array_get(entry, 1), "advisories_allowed"), any);
    }
    json_decref(any);
    json_decref(sections);
    return is_unlimited;
}

void emergency_rules_print(const json_t *rules)
{
    json_t *sections = distinct_sections(rules), *entry;
    size_t i;

    json_array_foreach(sections, i, entry)
    {
        print_section(json_string_value(json_array_get(entry, 0)), json_array_get(entry, 1));
    }
    json_decref(sections);
}
