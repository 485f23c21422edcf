// SPDX-License-Identifier: Apache-2.0
/* A stored record of real evidence is judged like the evidence itself. ATT-70 */
#include "tests/attest/samples.h"
#include "trusted/attest/attest_record.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdlib.h>

#define ZEROS_16 "00000000000000000000000000000000"

/* No sample meets these, so each failure shows the value that was found. */
static const char rules[] =
    "version: 2\n"
    "sgx: {mrenclave: [" ZEROS_16 ZEROS_16 "], ppid: [" ZEROS_16 "], isvsvn_min: 9999,\n"
    "      tcb_evaluation_min: 9999, platform_required: [smt], tcb_statuses: [OutOfDate]}\n"
    "tdx: {mrtd: [" ZEROS_16 ZEROS_16 ZEROS_16 "], tdx_module_minor_min: 255,\n"
    "      advisories_allowed: [INTEL-SA-00001], attributes_set: '0xffffffffffffffff'}\n"
    "snp: {measurement: [" ZEROS_16 ZEROS_16 ZEROS_16 "], csp_id: [nobody],\n"
    "      mitigations_set: '0xff', platform_required: [alias_check],\n"
    "      products: {Milan: {microcode_min: 255}, Turin: {fmc_min: 255}}}\n";

static struct attest_policy policy;
static struct attest_verdict verdict, scratch;
static struct attest_review review;

static void expect_same(const json_t *record, const struct attest_statements *statements)
{
    const struct attest_verdict *again = &review.verdict;

    attest_record_judge(record, statements, &policy, 0, &review);
    assert_int_equal(again->tcb_status, verdict.tcb_status);
    assert_int_equal(again->advisories_n, verdict.advisories_n);
    assert_int_equal(again->failures_n, verdict.failures_n);
    for (uint32_t i = 0; i < verdict.failures_n; i++) {
        assert_string_equal(again->failure[i].found, verdict.failure[i].found);
    }
}

static void check_sample(const struct sample *s)
{
    json_t *record = attest_record_make(&verdict);
    char *stored = json_dumps(record, JSON_SORT_KEYS);
    struct attest_statements statements;

    json_decref(record);
    record = json_loads(stored, 0, NULL);
    expect_same(record, NULL);
    if (s->in.kind != ATTEST_SNP) {
        attest_statements_judge(&s->in, &attest_intel_names, s->in.kind == ATTEST_TDX, NULL,
                                &scratch, &statements);
        expect_same(record, &statements);
        attest_statements_free(&statements);
    }
    json_decref(record);
    free(stored);
}

static void test_every_genuine_sample(void **state)
{
    char names[SAMPLES_MAX][96];
    const size_t n = samples_list(names, SAMPLES_MAX);
    struct explain why = {{0}};
    unsigned kinds = 0;

    (void)state;
    if (attest_policy_parse(rules, strlen(rules), &policy, &why) != OK) {
        fail_msg("%s", why.text);
    }
    for (size_t i = 0; i < n; i++) {
        struct sample s;

        sample_load(names[i], &s);
        s.in.policy = &policy;
        attest_verify(&s.in, &verdict);
        if (verdict.verifies) {
            check_sample(&s);
            kinds |= 1U << s.in.kind;
        }
        sample_free(&s);
    }
    assert_int_equal(kinds, 1U << ATTEST_SGX | 1U << ATTEST_TDX | 1U << ATTEST_SNP);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_every_genuine_sample)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
