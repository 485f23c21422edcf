// SPDX-License-Identifier: Apache-2.0
/* Recorded evidence of Azure's confidential VMs, and policies with a vTPM. ATT-60 to ATT-67 */
#include "common/hex.h"
#include "common/level.h"
#include "tests/attest/samples.h"
#include "trusted/attest/vtpm/vtpm_parse.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#define ZERO_32 "0000000000000000000000000000000000000000000000000000000000000000"
#define ZERO_48 ZERO_32 "00000000000000000000000000000000"
#define PCRS "pcr2: [" ZERO_32 "], pcr4: [" ZERO_32 "], pcr9: [" ZERO_32 "]"

/* Each takes the vendor's certificates and statements from another sample. */
static const struct recorded {
    const char *dir, *collateral, *nonce;
} recorded[] = {
    {"azure/snp-milan", "snp/microsoft-milan-v3", "6368616c6c656e6765"},
    {"azure/snp-milan-user-data", "snp/microsoft-milan-v3",
     "982f5c6e45df0ed3f10b6f60b02f0c8390e281300f3805e2279c16168cd6ae9aa398f647caa2338748cd0fd9f5f8"
     "19ef"},
    {"azure/snp-genoa", "snp/microsoft-genoa-v3",
     "0218488bae25d2509232bf676f1a66a30d7372add909109b36016ef136f2938ca05475f8b46094de6b64270ea35d"
     "950f"},
    {"azure/tdx", "tdx/azure-v4-outofdate", "6368616c6c656e6765"},
};
enum { RECORDED_N = countof(recorded), MILAN = 0, TDX = 3 };

static struct attest_verdict verdict;
static struct attest_policy policy;

static void replace(struct sample_file *f, const struct recorded *r, const char *name)
{
    char path[96];

    (void)snprintf(path, sizeof(path), "%s/%s", r->dir, name);
    free(f->p);
    f->n = 0;
    f->p = sample_read(samples_root(), path, &f->n);
}

static struct vtpm_envelope load(const struct recorded *r, struct sample *s)
{
    struct vtpm_envelope e = {0};

    sample_load(r->collateral, s);
    replace(&s->file[0], r, "evidence.bin");
    replace(sample_file(s, "vcek.der"), r, "vcek.der");
    replace(sample_file(s, "pck_chain.pem"), r, "pck_chain.pem");
    sample_relink(s);
    assert_int_equal(vtpm_envelope_parse(s->in.evidence, &e, NULL), OK);
    return e;
}

/* `rule` is one that must fail, or NULL if the evidence must be accepted. */
static void expect(const struct sample *s, const char *rule)
{
    attest_verify(&s->in, &verdict);
    if (rule == NULL ? !verdict.accepted : verdict.accepted || !verdict_has(&verdict, rule)) {
        fail_msg("wanted %s, found %s", rule == NULL ? "none" : rule, verdict_text(&verdict));
    }
}

static void flip(struct sample *s, const uint8_t *at)
{
    s->file[0].p[at - s->in.evidence.p] ^= 1;
}

static void expect_flipped(struct sample *s, const uint8_t *at, const char *rule)
{
    flip(s, at);
    expect(s, rule);
    assert_false(verdict.signature_verifies);
    flip(s, at);
}

static void test_recorded_evidence_verifies(void **state)
{
    (void)state;
    for (size_t i = 0; i < RECORDED_N; i++) {
        uint8_t nonce[VTPM_REPORT_DATA_LEN] = {0};
        size_t n = strlen(recorded[i].nonce);
        struct sample s;
        struct vtpm_envelope e = load(&recorded[i], &s);

        expect(&s, NULL);
        assert_int_equal(verdict.vtpm, ATTEST_VTPM_AZURE);
        assert_true(hex_decode(recorded[i].nonce, n, HEX_ANY, nonce, n / 2));
        assert_true(bytes_equal(verdict.report_data, (struct bytes){nonce, sizeof(nonce)}));
        assert_ptr_equal(attest_field_get(&verdict, "pcr15").p, e.pcrs.p + (size_t)15 * 32);
        assert_int_equal(attest_field_get(&verdict, "pcr16").n, 0);
        sample_free(&s);
    }
}

static void test_each_link_has_its_rule(void **state)
{
    (void)state;
    for (size_t i = 0; i < RECORDED_N; i++) {
        struct sample s;
        struct vtpm_envelope e = load(&recorded[i], &s);

        expect_flipped(&s, e.hardware.p + 0xb8, i == TDX ? "quote_signature" : "report_signature");
        expect_flipped(&s, e.key.p + e.key.n - 10, "vtpm_key_binding"); /* the user's data */
        expect_flipped(&s, e.signature.p + 100, "vtpm_quote_signature");
        expect_flipped(&s, e.quote.p + e.quote.n - 50, "vtpm_quote_signature"); /* firmware */
        expect_flipped(&s, e.pcrs.p + (size_t)4 * 32, "vtpm_pcr_digest");
        expect_flipped(&s, e.report_data.p, "vtpm_nonce");
        expect_flipped(&s, e.report_data.p + 63, "vtpm_nonce");
        sample_free(&s);
    }
}

/* The hardware's part needs collateral and is slow, so only ATTEST_FULL changes all of it. */
static void test_no_byte_can_change(void **state)
{
    (void)state;
    for (size_t i = 0; i < RECORDED_N; i++) {
        struct sample s;
        struct vtpm_envelope e = load(&recorded[i], &s);
        const struct attest_collateral whole = s.in.collateral;
        const size_t step = getenv("ATTEST_FULL") != NULL ? 1 : i == MILAN ? 101 : 397;
        uint32_t failures_n;

        for (size_t at = 0; at < e.hardware.n; at += step) {
            flip(&s, e.hardware.p + at);
            attest_verify(&s.in, &verdict);
            assert_false(verdict.verifies);
            flip(&s, e.hardware.p + at);
        }
        s.in.collateral = (struct attest_collateral){0};
        attest_verify(&s.in, &verdict);
        failures_n = verdict.failures_n;
        for (size_t at = 0; at < s.in.evidence.n; at += i == MILAN || step == 1 ? 1 : 29) {
            const uint8_t *p = s.in.evidence.p + at;

            if (p < e.hardware.p || p >= e.hardware.p + e.hardware.n) {
                flip(&s, p);
                attest_verify(&s.in, &verdict);
                assert_true(verdict.failures_n > failures_n || !verdict.parsed);
                flip(&s, p);
            }
        }
        s.in.collateral = whole;
        expect(&s, NULL);
        sample_free(&s);
    }
}

static void test_every_truncation_is_malformed(void **state)
{
    struct sample s;

    (void)state;
    (void)load(&recorded[MILAN], &s);
    while (s.in.evidence.n-- > 0) {
        expect(&s, "malformed_evidence");
    }
    sample_free(&s);
}

/* Both are genuine, but of two machines. */
static void test_quote_of_another_guest(void **state)
{
    struct sample s, other;
    struct vtpm_envelope e = load(&recorded[1], &s), o = load(&recorded[MILAN], &other);

    (void)state;
    memcpy(s.file[0].p + (e.hardware.p - s.in.evidence.p), o.hardware.p, o.hardware.n);
    s.in.collateral = other.in.collateral;
    expect(&s, "vtpm_key_binding");
    assert_int_equal(verdict.failures_n, 1);
    sample_free(&other);
    sample_free(&s);
}

static enum err parse(const char *section, struct explain *why)
{
    char text[2048];

    (void)snprintf(text, sizeof(text), "version: 1\n%s\n", section);
    return attest_policy_parse(text, strlen(text), &policy, why);
}

/* A policy for the sample as it was recorded. `pcr4` goes before its own value, or replaces it. */
static void want_sample(struct sample *s, const char *pcr4, bool replaces, const char *more)
{
    const bool is_snp = s->in.kind == ATTEST_SNP;
    const char *const names[] = {is_snp ? "measurement" : "mrtd", "pcr2", "pcr4", "pcr9"};
    char hex[4][100], text[1024];
    struct explain why;

    s->in.policy = NULL;
    expect(s, NULL);
    for (size_t i = 0; i < 4; i++) {
        (void)attest_hex(attest_field_get(&verdict, names[i]), hex[i], sizeof(hex[i]));
    }
    (void)snprintf(text, sizeof(text),
                   "%s vtpm: azure, %s: [%s], pcr2: [%s], pcr4: [%s%s], pcr9: [%s]%s}",
                   is_snp ? "snp: {" : "tdx: {tcb_statuses: [OutOfDate],", names[0], hex[0], hex[1],
                   pcr4, replaces ? "" : hex[2], hex[3], more);
    assert_int_equal(parse(text, &why), OK);
    s->in.policy = &policy;
}

static void test_policy_names_the_image(void **state)
{
    struct explain why;

    (void)state;
    for (size_t i = 0; i < RECORDED_N; i++) {
        struct sample s;
        struct vtpm_envelope e = load(&recorded[i], &s);

        want_sample(&s, ZERO_32 ", ", false, "");
        expect(&s, NULL);
        want_sample(&s, ZERO_32, true, "");
        expect(&s, "measurement");
        want_sample(&s, "", false, ", report_data: " ZERO_32 ZERO_32);
        expect(&s, "report_data");

        want_sample(&s, "", false, "");
        s.in.evidence = e.hardware;
        expect(&s, "vtpm");
        sample_relink(&s);
        assert_int_equal(parse("snp: {}\ntdx: {tcb_statuses: [OutOfDate]}", &why), OK);
        expect(&s, "vtpm");
        assert_int_equal(verdict.failures_n, 1);
        sample_free(&s);
    }
}

static void test_policy_that_would_prove_nothing(void **state)
{
    static const char *const cases[][2] = {
        {"snp: {" PCRS "}", "only with `vtpm`"},
        {"snp: {vtpm_key: [" ZERO_32 "]}", "only with `vtpm`"},
        {"software: {vtpm: host, pcr4: [" ZERO_32 "], pcr9: [" ZERO_32 "]}", "pcr2, pcr4 and"},
        {"software: {vtpm: host, pcr2: [" ZERO_32 "], pcr9: [" ZERO_32 "]}", "pcr2, pcr4 and"},
        {"software: {vtpm: host, pcr2: [" ZERO_32 "], pcr4: [" ZERO_32 "]}", "pcr2, pcr4 and"},
        {"snp: {vtpm: azure, " PCRS "}", "measurement or id_key_digest"},
        {"tdx: {vtpm: azure, " PCRS "}", "mrtd"},
        {"snp: {vtpm: host, measurement: [" ZERO_48 "], " PCRS "}", "vtpm_key"},
        {"tdx: {vtpm: host, " PCRS "}", "azure under snp and tdx"},
        {"software: {vtpm: azure, " PCRS "}", "azure under snp and tdx"},
        {"sgx: {vtpm: host}", "vtpm"},
        {"software: {vtpm: host, pcr16: [" ZERO_32 "], " PCRS "}", "pcr16"},
        {"software: {vtpm: host, pcr0: [" ZERO_48 "], " PCRS "}", "64 hex digits"},
    };
    static const char amendment[] = "version: 2\nsnp: {pcr4: [" ZERO_32 "]}";
    static struct attest_policy amended;
    struct explain why;

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        if (parse(cases[i][0], &why) != ERR_MALFORMED || strstr(why.text, cases[i][1]) == NULL) {
            fail_msg("%s: %s", cases[i][0], why.text);
        }
    }
    assert_int_equal(parse("snp: {vtpm: azure, id_key_digest: [" ZERO_48 "], " PCRS "}", &why), OK);
    assert_int_equal(attest_policy_amend(&policy, amendment, strlen(amendment), &amended, &why),
                     ERR_MALFORMED);
    assert_non_null(strstr(why.text, "no emergency changes"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_recorded_evidence_verifies),
        cmocka_unit_test(test_each_link_has_its_rule),
        cmocka_unit_test(test_no_byte_can_change),
        cmocka_unit_test(test_every_truncation_is_malformed),
        cmocka_unit_test(test_quote_of_another_guest),
        cmocka_unit_test(test_policy_names_the_image),
        cmocka_unit_test(test_policy_that_would_prove_nothing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
