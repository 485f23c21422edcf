// SPDX-License-Identifier: Apache-2.0
/* TCB states that no recorded machine had, judged by Intel's real statements. The tests begin
 * behind the signatures. ATT-19, ATT-29 */
#include "tests/attest/samples.h"
#include "trusted/attest/attest_tcb.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdcountof.h>
#include <stdlib.h>

enum { LAUNCHED_AT = 54, RUNNING_AT = LAUNCHED_AT + ATTEST_TD10_BODY_LEN };

static struct attest_verdict verdict;

static void judge(const struct sample *s, uint32_t identity_evaluation)
{
    static const struct attest_names names = {.tcb = {"Intel", "Intel"}};
    struct attest_statements statements = {0};
    struct attest_chain chain = {0};
    struct attest_quote quote = {0};
    struct attest_pck pck = {0};

    memset(&verdict, 0, sizeof(verdict));
    assert_int_equal(attest_quote_parse(s->in.evidence, &quote, NULL), OK);
    assert_int_equal(attest_chain_load(quote.cert, &chain, NULL), OK);
    assert_int_equal(attest_pck_read(chain.cert[0], &pck), OK);
    attest_statements_judge(&s->in, &names, true, NULL, &verdict, &statements);
    statements.qe_identity.evaluation = identity_evaluation;
    attest_tcb_judge(&(struct attest_platform){&pck, &quote, &statements}, &verdict);
    attest_statements_free(&statements);
    attest_chain_free(&chain);
}

/* Intel knows the major versions 1 and 3. Of 1, minor 6 is up to date and 2 the oldest. */
static void test_running_module(void **state)
{
    static const struct {
        uint8_t launched[2], running[2]; /* minor, major */
        uint32_t advisories_n;
        const char *status;
    } cases[] = {
        {{6, 1}, {7, 1}, 0, "UpToDate"},     {{4, 1}, {6, 1}, 2, "TDRelaunchAdvised"},
        {{2, 1}, {4, 1}, 2, "OutOfDate"},    {{6, 1}, {6, 9}, 0, "NotSupported"},
        {{6, 1}, {1, 1}, 0, "NotSupported"}, {{4, 1}, {6, 9}, 2, "NotSupported"},
        {{1, 1}, {6, 1}, 0, "NotSupported"}, {{6, 1}, {4, 1}, 2, "OutOfDate"},
    };
    struct sample s;

    (void)state;
    sample_load("tdx/google-v5", &s);
    for (size_t i = 0; i < countof(cases); i++) {
        memcpy(s.file[0].p + LAUNCHED_AT, cases[i].launched, 2);
        memcpy(s.file[0].p + RUNNING_AT, cases[i].running, 2);
        judge(&s, 18);
        assert_string_equal(attest_tcb_name(verdict.tcb_status), cases[i].status);
        assert_int_equal(verdict.advisories_n, cases[i].advisories_n);
    }
    sample_free(&s);
}

static void test_the_older_statement_gives_the_evaluation(void **state)
{
    struct sample s;

    (void)state;
    sample_load("tdx/google-v5", &s);
    judge(&s, 19);
    assert_int_equal(verdict.tcb_evaluation, 18);
    judge(&s, 16);
    assert_int_equal(verdict.tcb_evaluation, 16);
    assert_string_equal(verdict.number[0].name, "tcb_evaluation");
    assert_int_equal(verdict.number[0].value, 16);
    sample_free(&s);
}

/* A level whose components are all `svn`, for platforms, modules and quoting enclaves alike. */
static json_t *level(int svn, enum attest_tcb status)
{
    json_t *components = json_array();

    for (int i = 0; i < ATTEST_COMPONENTS_N; i++) {
        (void)json_array_append_new(components, json_pack("{s:i}", "svn", svn));
    }
    return json_pack("{s:{s:O,s:o,s:i,s:i},s:s}", "tcb", "sgxtcbcomponents", components,
                     "tdxtcbcomponents", components, "pcesvn", svn, "isvsvn", svn, "tcbStatus",
                     attest_tcb_name(status));
}

enum { OLD = 0, NEW = 0xf0 };

struct status_case {
    enum attest_tcb newest_level, oldest_level, module, qe;
    uint8_t certificate, launched, running;
    enum attest_tcb wanted;
};

static enum attest_tcb status_of(const struct status_case *c)
{
    uint8_t body[ATTEST_TD15_BODY_LEN] = {0}, qe[ATTEST_SGX_BODY_LEN] = {0};
    struct attest_quote quote = {
        .is_tdx = true, .body = {body, sizeof(body)}, .qe_report = {qe, sizeof(qe)}};
    struct attest_pck pck = {.pcesvn = c->certificate};
    struct attest_statements s = {.tcb_info.version = 3};

    s.tcb_info.root = json_pack(
        "{s:s,s:s,s:i,s:[o,o],s:[{s:s,s:[o]}]}", "fmspc", "000000000000", "pceId", "0000",
        "tcbType", 0, "tcbLevels", level(NEW, c->newest_level), level(OLD, c->oldest_level),
        "tdxModuleIdentities", "id", "TDX_F0", "tcbLevels", level(NEW, c->module));
    s.qe_identity.root = json_pack("{s:[o]}", "tcbLevels", level(OLD, c->qe));
    memset(pck.component, c->certificate, sizeof(pck.component));
    memset(body, c->launched, ATTEST_COMPONENTS_N);
    memset(body + ATTEST_TD10_BODY_LEN, c->running, ATTEST_COMPONENTS_N);
    memset(&verdict, 0, sizeof(verdict));
    attest_tcb_judge(&(struct attest_platform){&pck, &quote, &s}, &verdict);
    attest_statements_free(&s);
    return verdict.tcb_status;
}

/* The cases that Intel's verification library publishes (QuoteVerifierTcbStatusUT at d12717e).
 * Those without a QE identity, which we always require, have one that is up to date here. */
static void test_intels_status_cases(void **state)
{
    const enum attest_tcb good = ATTEST_TCB_UP_TO_DATE, stale = ATTEST_TCB_OUT_OF_DATE,
                          revoked = ATTEST_TCB_REVOKED, harden = ATTEST_TCB_SW_HARDENING,
                          both = ATTEST_TCB_CONFIGURATION_SW_HARDENING;
    const struct status_case cases[] = {
        {good, stale, good, good, NEW, NEW, NEW, good},
        {good, revoked, good, good, NEW, NEW, NEW, good},
        {revoked, stale, good, good, NEW, NEW, NEW, revoked},
        {good, stale, revoked, good, NEW, NEW, NEW, revoked},
        {good, stale, good, revoked, NEW, NEW, NEW, revoked},
        {good, stale, good, good, OLD, OLD, OLD, stale},
        {good, stale, good, good, OLD, NEW, NEW, stale},
        /* Intel says OutOfDate here, and so overlooks that what runs now is revoked (ATT-19). */
        {revoked, stale, stale, good, NEW, OLD, NEW, revoked},
        {stale, stale, good, good, NEW, NEW, NEW, stale},
        {good, stale, good, stale, NEW, NEW, NEW, stale},
        {good, stale, stale, good, NEW, OLD, NEW, stale},
        {harden, stale, good, good, NEW, NEW, NEW, harden},
        {good, harden, good, good, OLD, NEW, NEW, harden},
        {both, stale, good, good, NEW, NEW, NEW, both},
        {good, both, good, good, OLD, NEW, NEW, both},
        {good, stale, good, good, NEW, OLD, NEW, ATTEST_TCB_RELAUNCH},
        {good, ATTEST_TCB_OUT_OF_DATE_CONFIGURATION, good, good, NEW, OLD, NEW,
         ATTEST_TCB_RELAUNCH_CONFIGURATION},
        {ATTEST_TCB_CONFIGURATION, stale, good, good, NEW, OLD, NEW,
         ATTEST_TCB_RELAUNCH_CONFIGURATION},
    };

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        if (status_of(&cases[i]) != cases[i].wanted) {
            fail_msg("case %zu is %s", i, attest_tcb_name(verdict.tcb_status));
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_intels_status_cases),
        cmocka_unit_test(test_running_module),
        cmocka_unit_test(test_the_older_statement_gives_the_evaluation),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
