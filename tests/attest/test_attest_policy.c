// SPDX-License-Identifier: Apache-2.0
/* Every rule of a policy, met and missed by recorded evidence. ATT-31 to ATT-41 */
#include "tests/attest/resign.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdcountof.h>
#include <stdio.h>

#define ZEROS_16 "00000000000000000000000000000000"

static const char milan[] = "snp/microsoft-milan-v3", genoa[] = "snp/microsoft-genoa-v3";
static const char turin[] = "snp/microsoft-turin-v5", icelake[] = "sgx/automata-icelake";

static struct attest_policy policy;
static struct attest_verdict verdict;
static struct explain why;

/* `kind` may be the name of a sample. */
static enum err parse(unsigned version, const char *kind, const char *rules)
{
    char text[512];

    (void)snprintf(text, sizeof(text), "version: %u\n%.3s: {%s}\n", version, kind, rules);
    return attest_policy_parse(text, strlen(text), &policy, &why);
}

static void judge(struct sample *s, unsigned version, const char *rules)
{
    if (parse(version, s->name, rules) != OK) {
        fail_msg("%s: %s", rules, why.text);
    }
    s->in.policy = &policy;
    attest_verify(&s->in, &verdict);
}

/* `failure` is a part of the reasons, or NULL if the evidence must be accepted. */
static void expect_of(struct sample *s, const char *rules, const char *failure)
{
    judge(s, 2, rules);
    if (!verdict.verifies || verdict.accepted != (failure == NULL) ||
        (failure != NULL && strstr(verdict_text(&verdict), failure) == NULL)) {
        fail_msg("%s with {%s}: %s", s->name, rules, verdict_text(&verdict));
    }
}

static void expect(const char *name, const char *rules, const char *failure)
{
    struct sample s;

    sample_load(name, &s);
    expect_of(&s, rules, failure);
    sample_free(&s);
}

static void test_migration_agents(void **state)
{
    struct sample s;

    (void)state;
    sample_load(milan, &s);
    s.file[0].p[8 + 18 / 8] |= 1 << 18 % 8;
    sample_resign(&s);
    expect_of(&s, "", "migration:");
    expect_of(&s, "migration: allowed", NULL);
    expect_of(&s, "migration: allowed, report_id_ma: [" ZEROS_16 ZEROS_16 "]", "report_id_ma is");
    sample_free(&s);

    sample_load("tdx/google-v5", &s); /* the signature fails as well, but judging goes on */
    s.file[0].p[54 + 120 + 29 / 8] |= 1 << 29 % 8;
    judge(&s, 1, "");
    assert_true(verdict_has(&verdict, "migration"));
    judge(&s, 1, "migration: allowed, mrservicetd: [" ZEROS_16 ZEROS_16 ZEROS_16 "]");
    assert_false(verdict_has(&verdict, "migration"));
    sample_free(&s);
}

static void test_guest_launched_before_the_update(void **state)
{
    struct sample s;

    (void)state;
    sample_load(turin, &s);
    expect_of(&s, "microcode_min: 81, fmc_min: 1, snp_min: 4, mitigations_set: 0x21", NULL);
    s.file[0].p[0x1f7] = 80;
    s.file[0].p[0x1f8] = 0x1f;
    sample_resign(&s);
    expect_of(&s, "microcode_min: 81", "launch_microcode is 80");
    expect_of(&s, "microcode_min: 81, launch_microcode_min: 80", NULL);
    expect_of(&s, "launch_microcode_min: 1, products: {Turin: {microcode_min: 81}}", "is 80");
    expect_of(&s, "mitigations_set: 0x21", "mitigations 0x1f");
    sample_free(&s);
}

static void test_minimums_by_product(void **state)
{
    static const char fleet[] =
        "products: {Milan: {microcode_min: 219}, Genoa: {microcode_min: 84}}";

    (void)state;
    expect(milan, fleet, NULL);
    expect(genoa, fleet, NULL);
    expect("snp/virtee-milan-v2", fleet, "microcode is 115; wanted at least 219");
    expect(turin, fleet, "product: found Turin; wanted Milan, Genoa");
    expect(genoa, "snp_min: 24, products: {Genoa: {}}", "snp is 23");
    expect(genoa, "fmc_min: 0", "fmc is not part");
}

static void test_sgx_defaults(void **state)
{
    struct sample s;

    (void)state;
    expect(icelake, "", NULL);
    expect("sgx/oasis-icelake", "", NULL);
    expect("sgx/phala-rocketlake", "", "advisory: found INTEL-SA-00289");
    expect(icelake, "tcb_statuses: [UpToDate]", "tcb_status");
    sample_load(icelake, &s);
    judge(&s, 1, ""); /* an upgrade does not weaken a policy in force */
    assert_false(verdict.accepted);
    sample_free(&s);
}

static void test_advisories(void **state)
{
    (void)state;
    expect(icelake, "advisories_allowed: [INTEL-SA-00615]", NULL);
    expect("sgx/oasis-icelake", "advisories_allowed: [INTEL-SA-00615]", "found INTEL-SA-00657");
    expect(icelake, "advisories_forbidden: [INTEL-SA-00657]", NULL);
    expect("sgx/oasis-icelake", "advisories_forbidden: [INTEL-SA-00657]", "found INTEL-SA-00657");
    expect("tdx/google-v5", "advisories_forbidden: [INTEL-SA-01036]", NULL);
    /* Its TCB info does not say which advisories call for hardening. */
    expect("sgx/teepot-icelake", "", "does not name all advisories");
    expect("sgx/teepot-icelake", "tcb_statuses: [SWHardeningNeeded]", NULL);
}

static void test_platform_flags(void **state)
{
    (void)state;
    expect(milan, "platform_required: [alias_check, ecc], platform_forbidden: [tsme]", NULL);
    expect(milan, "platform_forbidden: [smt]", "smt is on");
    expect("snp/virtee-milan-v2", "platform_required: [alias_check]", "alias_check is off");
    expect(icelake, "platform_forbidden: [smt], platform_required: [dynamic_platform]", NULL);
    expect("tdx/azure-v4", "platform_forbidden: [cached_keys]", NULL);
    expect("tdx/azure-v4", "platform_forbidden: [smt]", "smt is on");
    expect("sgx/phala-rocketlake", "platform_forbidden: [smt]", "smt is not part");
}

static void test_providers(void **state)
{
    static const char aws[] = "csp_id: [CN=cc-us-east-2.amazonaws.com]";
    static const char ours[] = "ppid: [574f91cc5511de45f2d00d7829596ad6]";

    (void)state;
    expect("snp/trustee-vlek-milan-v3", aws, NULL);
    expect("snp/trustee-vlek-milan-v3", "csp_id: [CN=cc-us]", "csp_id is CN=cc-us-east-2");
    expect(milan, aws, "csp_id is not part");
    expect(icelake, ours, NULL);
    expect("tdx/azure-v4", ours, "ppid is");
}

static void test_age_of_collateral(void **state)
{
    (void)state;
    expect("snp/enarx-milan-v2-with-crl", "collateral_max_age: 14d, crl: required", NULL);
    expect(milan, "collateral_max_age: 14d", NULL);
    expect(milan, "crl: required", "crl_required");
    expect(icelake, "collateral_max_age: 1s", "freshness");
}

static void test_mistakes_are_named(void **state)
{
    static const char *const cases[][3] = {
        {"tdx", "migration: allowed", "unless mrservicetd names"},
        {"sgx", "advisories_forbidden: [intel-sa-00615]", "such as INTEL-SA-00615"},
        {"sgx", "platform_required: [alias_check]", "smt, dynamic_platform"},
        {"snp", "platform_required: [smt], platform_forbidden: [smt]", "one list only"},
        {"snp", "products: {}", "Milan, Genoa"},
        {"snp", "products: {Rome: {}}", "Rome"},
        {"snp", "products: {Milan: {snp_min: 1},\n  Genoa: {snp_min: x}}", "line 3"},
        {"snp", "csp_id: ['']", "names of at most"},
    };

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        if (parse(2, cases[i][0], cases[i][1]) == OK || strstr(why.text, cases[i][2]) == NULL) {
            fail_msg("%s: %s", cases[i][1], why.text);
        }
    }
}

/* ATT-42 */
static void test_an_amendment_changes_only_what_it_names(void **state)
{
    static const char text[] = "version: 2\nsnp: {platform_required: [waived], "
                               "products: {Milan: {microcode_min: 115}}}\n";
    struct sample s;

    (void)state;
    sample_load("snp/virtee-milan-v2", &s);
    judge(&s, 2,
          "microcode_min: 219, platform_required: [alias_check], platform_forbidden: [smt], "
          "launch_snp_min: 9");
    assert_int_equal(verdict.failures_n, 5);
    assert_int_equal(attest_policy_amend(&policy, text, strlen(text), &policy, &why), OK);
    attest_verify(&s.in, &verdict);
    assert_int_equal(verdict.failures_n, 2);
    assert_string_equal(verdict.failure[0].found, "launch_snp is 8");
    assert_string_equal(verdict.failure[1].found, "smt is on");
    assert_int_equal(parse(2, "snp", "platform_required: [waived]"), ERR_MALFORMED);
    sample_free(&s);
}

static void test_version_1_takes_the_later_keys_too(void **state)
{
    static const char *const added[][2] = {
        {"snp", "migration: forbidden"},
        {"snp", "products: {Milan: {}}"},
        {"snp", "launch_tee_min: 0"},
        {"snp", "csp_id: [x]"},
        {"snp", "mitigations_set: 0x1"},
        {"snp", "report_id_ma: [" ZEROS_16 ZEROS_16 "]"},
        {"tdx", "platform_forbidden: [smt]"},
        {"tdx", "ppid: [" ZEROS_16 "]"},
        {"sgx", "advisories_allowed: [INTEL-SA-00615]"},
    };

    (void)state;
    for (size_t i = 0; i < countof(added); i++) {
        assert_int_equal(parse(1, added[i][0], added[i][1]), OK);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_migration_agents),
        cmocka_unit_test(test_guest_launched_before_the_update),
        cmocka_unit_test(test_minimums_by_product),
        cmocka_unit_test(test_sgx_defaults),
        cmocka_unit_test(test_advisories),
        cmocka_unit_test(test_platform_flags),
        cmocka_unit_test(test_providers),
        cmocka_unit_test(test_age_of_collateral),
        cmocka_unit_test(test_mistakes_are_named),
        cmocka_unit_test(test_an_amendment_changes_only_what_it_names),
        cmocka_unit_test(test_version_1_takes_the_later_keys_too),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
