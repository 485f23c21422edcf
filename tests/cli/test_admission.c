// SPDX-License-Identifier: Apache-2.0
/* Every way in which a policy can admit more than the rules of `avocado verify --accept`. CAS-14 */
#include "cli/attest/admission.h"
#include "os/json_field.h"
#include "trusted/cas/policy/cas_policy.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdcountof.h>
#include <stdio.h>

#define TIMES_8(text) text text text text text text text text
#define A16 TIMES_8("aaaa")
#define A32 TIMES_8("aaaaaaaa")
#define B32 TIMES_8("bbbbbbbb")
#define A48 TIMES_8("aaaaaaaaaaaa")
#define B48 TIMES_8("bbbbbbbbbbbb")
#define SGX(more) "sgx: {mrenclave: [" A32 "]" more "}"
#define SNP(more) "snp: {measurement: [" A48 "]" more "}"
#define PCRS ", pcr2: [" A32 "], pcr4: [" A32 "], pcr9: [" A32 "]"

static struct attest_policy parsed, again;

static void parse(const char *text, struct attest_policy *ret)
{
    struct explain why = {{0}};

    if (attest_policy_parse(text, strlen(text), ret, &why) != OK) {
        fail_msg("%s: %s", text, why.text);
    }
}

static json_t *publish(const char *sections)
{
    char text[2048];

    (void)snprintf(text, sizeof(text), "{version: 2, %s}", sections);
    parse(text, &parsed);
    return cas_evidence_rules_json(&parsed);
}

static json_t *admission_of(const char *replica)
{
    return json_pack("{s:i,s:{s:{s:o}},s:[]}", "policy", 7, "roles", "replica", "evidence",
                     publish(replica), "members");
}

static json_t *role_of(const json_t *admission, const char *name)
{
    return json_object_get(json_object_get(admission, "roles"), name);
}

/* Frees `admission`. `expected` has the rule of each excess, and "?" for an unchecked member. */
static void expect(const char *accepted, json_t *admission, const char *expected)
{
    struct admission_result result;
    struct explain why = {{0}};
    char rules[2048], found[256] = "";
    const json_t *each;
    size_t i;

    (void)snprintf(rules, sizeof(rules), "version: 2\n%s\n", accepted);
    assert_int_equal(
        admission_compare(admission, &(struct admission_limits){.rules = rules}, &result, &why),
        OK);
    json_array_foreach(result.excess, i, each)
    {
        (void)snprintf(found + strlen(found), sizeof(found) - strlen(found), "%s%s",
                       i == 0 ? "" : " ", field_text(each, "rule"));
    }
    if (json_array_size(result.unchecked) > 0) {
        (void)snprintf(found + strlen(found), sizeof(found) - strlen(found), "?");
    }
    if (strcmp(found, expected) != 0) {
        fail_msg("%s\nagainst %s\nfound '%s', expected '%s'", json_dumps(admission, 0), accepted,
                 found, expected);
    }
    admission_result_end(&result);
    json_decref(admission);
}

static void test_published_rules_are_read_back_unchanged(void **state)
{
    static const char *const cases[] = {
        SGX(""),
        SGX(", mrsigner: [" A32 ", " B32 "], ppid: [" A16 "], isvprodid: 0, isvsvn_min: 0, "
            "configsvn_min: 3, tcb_evaluation_min: 4294967295, debug: allowed, "
            "collateral_max_age: 999999d, attributes_set: 0x4, "
            "attributes_clear: 0x8000000000000000, "
            "tcb_statuses: [OutOfDate], advisories_forbidden: [INTEL-SA-00001], "
            "platform_required: [smt], platform_forbidden: [cached_keys], report_data: " A32 B32),
        "tdx: {mrtd: [" A48 "], mrservicetd: [" B48 "], migration: allowed, vtpm: azure" PCRS
        ", tdx_module_major_min: 1, collateral_max_age: 999999h}",
        SNP(", csp_id: ['a \"b\": #c'], crl: required, vmpl_max: 0, mitigations_set: 0x21, "
            "guest_svn_min: 2, snp_min: 8, launch_snp_min: 7, platform_required: [alias_check]"),
        SNP(", products: {Milan: {}, Turin: {fmc_min: 1, microcode_min: 81}}"),
        "software: {collateral_max_age: 61s}, tdx: {}",
    };

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        json_t *json = publish(cases[i]);
        char *text = json_dumps(json, 0);

        parse(text, &again);
        /* Products are always named, and those that are not accepted have no minimums. */
        again.section[ATTEST_SNP].names_products = parsed.section[ATTEST_SNP].names_products;
        for (unsigned p = 0; p < ATTEST_PRODUCTS_N; p++) {
            struct attest_tcb_rules *r = &parsed.section[ATTEST_SNP].tcb;

            if ((r->products >> p & 1) == 0) {
                r->minimums[p] = again.section[ATTEST_SNP].tcb.minimums[p];
            }
        }
        assert_memory_equal(parsed.section, again.section, sizeof(parsed.section));
        free(text);
        json_decref(json);
    }
}

static void test_rules_of_evidence(void **state)
{
    static const char *const cases[][3] = {
        /* accepted, admitted, excess */
        {SGX(""), SGX(""), ""},
        {"sgx: {mrenclave: [" B32 ", " A32 "]}", SGX(", ppid: [" A16 "], isvsvn_min: 2"), ""},
        {SGX(""), SGX(", tcb_statuses: [UpToDate]"), ""},
        {SGX(""), "sgx: {mrenclave: [" A32 ", " B32 "]}", "mrenclave"},
        {SGX(""), "sgx: {}", "mrenclave"},
        {SGX(""), "sgx: {mrsigner: [" A32 "]}", "mrenclave"},
        {SGX(""), SGX("") ", software: {mrenclave: [" A32 "]}", "kind"},
        {SGX(""), SGX("") ", tdx: {}, snp: {}", "kind kind"},
        {SGX(""), SGX(", debug: allowed"), "debug"},
        {SGX(", debug: allowed"), SGX(", debug: allowed"), ""},
        {SGX(""), SGX(", tcb_statuses: [UpToDate, OutOfDate]"), "tcb_statuses"},
        {SGX(""), SGX(", tcb_statuses: [SWHardeningNeeded]"), "advisories_allowed"},
        {SGX(""), SGX(", advisories_allowed: [INTEL-SA-00001]"), "advisories_allowed"},
        {SGX(", ppid: [" A16 "]"), SGX(""), "ppid"},
        {SGX(", isvprodid: 0"), SGX(""), "isvprodid"},
        {SGX(", isvsvn_min: 2"), SGX(", isvsvn_min: 1"), "isvsvn_min"},
        {SNP(""), SNP(", migration: allowed"), "migration"},
        {SNP(""), SNP(", vtpm: azure" PCRS), "vtpm"},
        {SNP(", vtpm: azure" PCRS), SNP(""), "vtpm pcr2 pcr4 pcr9"},
        {SNP(", vtpm: azure" PCRS), SNP(", vtpm: host, vtpm_key: [" A32 "]" PCRS), "vtpm"},
        {SNP(", products: {Genoa: {}}"), SNP(""), "products"},
        {SNP(", snp_min: 30"), SNP(", products: {Genoa: {snp_min: 27}}"), "snp_min"},
        {SNP(", csp_id: [ours]"), SNP(", csp_id: [ours, theirs]"), "csp_id"},
        {"sgx:\n  mrenclave@cas: [" A32 "]", SGX(""), "role"},
    };

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        expect(cases[i][0], admission_of(cases[i][1]), cases[i][2]);
    }
}

static void test_an_emergency_counts(void **state)
{
    json_t *admission = admission_of(SGX(""));

    (void)state;
    (void)json_object_set_new(role_of(admission, "replica"), "emergency",
                              publish(SGX(", tcb_statuses: [UpToDate, OutOfDate]")));
    expect(SGX(""), admission, "tcb_statuses");
}

static json_t *with_las(const char *rules, const char *las, const char *executable)
{
    json_t *admission = admission_of(rules);

    (void)json_object_update_new(
        role_of(admission, "replica"),
        json_pack("{s:b,s:[s*]}", "las_may_vouch", 1, "executables", executable));
    (void)json_object_set_new(json_object_get(admission, "roles"), "las",
                              json_pack("{s:o}", "evidence", publish(las)));
    return admission;
}

static void test_a_las_replaces_the_platform_rules_of_a_role(void **state)
{
    static const char pinned[] =
        "sgx:\n  mrenclave@replica: [" A32 "]\n  mrenclave@las: [" B32 "]\n  ppid@replica: [" A16
        "]\n  ppid@las: [" A16 ", " TIMES_8("bbbb") "]";
    static const char software[] = "software: {mrenclave: [" A32 "]}";

    (void)state;
    expect(pinned,
           with_las(SGX(", ppid: [" A16 "]"), "sgx: {mrenclave: [" B32 "], ppid: [" A16 "]}", NULL),
           "");
    expect(pinned,
           with_las(SGX(", ppid: [" A16 "]"),
                    "sgx: {mrenclave: [" B32 "], ppid: [" TIMES_8("bbbb") "]}", NULL),
           "ppid");
    expect("sgx:\n  mrenclave@replica: [" A32 "]", with_las(SGX(""), SGX(""), NULL), "role");
    expect(SGX(", isvsvn_min: 1"), with_las(SGX(", isvsvn_min: 1"), SGX(", isvsvn_min: 1"), NULL),
           "isvsvn_min");
    expect(software, with_las(software, software, A32), "");
    expect(software, with_las(software, software, B32), "executables");
    expect(SNP(""), with_las(SNP(""), SNP(""), A32), "executables");
}

static void test_members_of_earlier_policies(void **state)
{
    static const struct {
        const char *rules, *role, *tee, *program;
        int policy;
        const char *excess;
    } cases[] = {
        {SGX(""), "replica", "sgx", A32, 1, ""},
        {SGX(""), "replica", "sgx", B32, 1, "member"},
        {SGX(""), "replica", "sgx-debug", A32, 1, "member"},
        {SGX(", debug: allowed"), "replica", "sgx-debug", A32, 1, ""},
        {SGX(""), "replica", "software", A32, 1, "member"},
        {SGX(""), "cas", "unknown", "", 0, "member"},
        {SGX(""), "cas", "sgx", "", 0, "?"},
        {SNP(""), "replica", "snp", "", 7, ""},
        {SNP(""), "replica", "snp", "", 6, "?"},
        {SNP(""), "replica", "snp+host", "", 6, "member"},
        {SNP(", vtpm: azure" PCRS), "replica", "snp+azure", "", 7, ""},
        {SNP(", vtpm: azure" PCRS), "replica", "snp", "", 6, "member"},
    };

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        json_t *admission = admission_of(cases[i].rules);

        (void)json_array_append_new(json_object_get(admission, "members"),
                                    json_pack("{s:s,s:s,s:s,s:s,s:i}", "role", cases[i].role,
                                              "name", "m", "tee", cases[i].tee, "program",
                                              cases[i].program, "policy", cases[i].policy));
        expect(cases[i].rules, admission, cases[i].excess);
    }
}

static void test_what_cannot_be_read_does_not_pass(void **state)
{
    static const char *const answers[] = {
        "{}",
        "{\"roles\": {}, \"members\": []}",
        "{\"roles\": {\"replica\": {}}, \"members\": []}",
        ("{\"roles\": {\"replica\": {\"evidence\": {\"version\": 2, \"cca\": {}}}}, "
         "\"members\": []}"),
    };
    const struct admission_limits limits = {.rules = "version: 2\n" SGX("")};

    (void)state;
    for (size_t i = 0; i < countof(answers); i++) {
        json_t *admission = json_loads(answers[i], 0, NULL);
        struct admission_result result;

        assert_int_equal(admission_compare(admission, &limits, &result, &(struct explain){{0}}),
                         ERR_MALFORMED);
        admission_result_end(&result);
        json_decref(admission);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_published_rules_are_read_back_unchanged),
        cmocka_unit_test(test_rules_of_evidence),
        cmocka_unit_test(test_an_emergency_counts),
        cmocka_unit_test(test_a_las_replaces_the_platform_rules_of_a_role),
        cmocka_unit_test(test_members_of_earlier_policies),
        cmocka_unit_test(test_what_cannot_be_read_does_not_pass),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
