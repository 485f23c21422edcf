// SPDX-License-Identifier: Apache-2.0
/* Which policies may follow one another, over detours and restarts as well. CAS-12 */
#include "tests/cas/cas_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <ctype.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DIGEST_48                                                                                  \
    "3c5f000000000000000000000000000000000000000000000000000000000000"                             \
    "000000000000000000000000000000aa"

static const char strict[] = "      snp:\n"
                             "        measurement: [" DIGEST_48 "]\n"
                             "        microcode_min: 84\n"
                             "        crl: required\n";
static const char weak[] = "      snp:\n"
                           "        measurement: [" DIGEST_48 "]\n"
                           "        debug: allowed\n";
static const char other[] = "      tdx:\n"
                            "        mrtd: [" DIGEST_48 "]\n";

static void bring(struct cas_world *w, unsigned version, const char *rules,
                  const char *new_evidence)
{
    struct process owner = {.key = w->owner, .cert = w->owner_cert};
    char *text = world_policy(w, version, rules);

    world_ask(w, &owner, "POST", "/v1/policy",
              json_pack("{s:s,s:s*}", "policy", text, "new_evidence", new_evidence));
    free(text);
}

static void test_no_detour_makes_rules_weaker(void **state)
{
    struct cas_world w;

    (void)state;
    world_start(&w);
    bring(&w, 2, strict, "snp");
    world_expect(&w, "OK", "");
    bring(&w, 3, weak, NULL);
    world_expect(&w, "POLICY", "role replica, snp: microcode_min was 84");
    bring(&w, 3, "", NULL); /* without SNP at all */
    world_expect(&w, "OK", "");
    bring(&w, 4, weak, "snp");
    world_expect(&w, "POLICY", "role replica, snp: microcode_min was 84");
    world_restart(&w);
    bring(&w, 4, weak, "snp");
    world_expect(&w, "POLICY", "role replica, snp: microcode_min was 84");
    bring(&w, 4, strict, NULL); /* it is not new */
    world_expect(&w, "OK", "");
    world_end(&w);
}

static void test_new_evidence_takes_a_word_and_is_logged(void **state)
{
    struct process owner;
    struct cas_world w;
    const char *last;
    json_t *log;

    (void)state;
    world_start(&w);
    owner = (struct process){.key = w.owner, .cert = w.owner_cert};
    bring(&w, 2, other, NULL);
    world_expect(&w, "POLICY", "role replica never accepted evidence of tdx");
    bring(&w, 2, other, "sgx,snp");
    world_expect(&w, "POLICY", "--new-evidence tdx");
    bring(&w, 2, other, "sgx,tdx");
    world_expect(&w, "OK", "");
    world_ask(&w, &owner, "GET", "/v1/audit", NULL);
    log = json_object_get(w.answer, "log");
    last =
        json_string_value(json_object_get(json_array_get(log, json_array_size(log) - 1), "detail"));
    assert_string_equal(last, "version 2 follows version 1; new evidence: tdx for replica");
    world_end(&w);
}

static void bring_section(struct cas_world *w, unsigned version, const char *section,
                          const char *new_evidence)
{
    char rules[256];

    (void)snprintf(rules, sizeof(rules), "      %s\n", section);
    bring(w, version, rules, new_evidence);
}

static void test_every_rule_outlasts_a_detour_and_a_restart(void **state)
{
    static const char *const cases[][3] = {
        {"snp: {}", "snp: {migration: allowed}", "migration was forbidden"},
        {"snp: {vmpl_max: 0, migration: allowed}", "snp: {vmpl_max: 1}", "vmpl_max"},
        {"snp: {vmpl_max: 2}", "snp: {}", "vmpl_max"},
        {"tdx: {attributes_set: 0x3}", "tdx: {attributes_set: 0x1}", "attributes_set"},
        {"tdx: {attributes_clear: 0x8000000000000000}", "tdx: {}", "attributes_clear"},
        {"snp: {mitigations_set: 0x2}", "snp: {}", "mitigations_set"},
        {"snp: {platform_required: [alias_check]}", "snp: {}", "platform_required"},
        {"sgx: {platform_forbidden: [smt]}", "sgx: {}", "platform_forbidden"},
        {"sgx: {advisories_allowed: [INTEL-SA-00615]}", "sgx: {}", "advisories_allowed"},
        {"sgx: {advisories_forbidden: [INTEL-SA-00615]}", "sgx: {}", "advisories_forbidden"},
        {"sgx: {tcb_evaluation_min: 17}", "sgx: {}", "tcb_evaluation_min was 17"},
        {"snp: {snp_min: 8}", "snp: {snp_min: 8, launch_snp_min: 7}", "launch_snp_min was 8"},
        {"snp: {snp_min: 8}", "snp: {snp_min: 8, products: {Genoa: {snp_min: 7}}}", "7 on Genoa"},
    };

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        struct cas_world w;

        world_start(&w);
        bring_section(&w, 2, cases[i][0], "sgx,tdx,snp");
        world_expect(&w, "OK", "");
        bring(&w, 3, "", NULL);
        world_restart(&w);
        bring_section(&w, 4, cases[i][1], "sgx,tdx,snp");
        world_expect(&w, "POLICY", cases[i][2]);
        bring_section(&w, 4, cases[i][0], NULL);
        world_expect(&w, "OK", "");
        world_end(&w);
    }
}

static void test_more_products_and_advisories_take_a_word(void **state)
{
    static const char genoa[] = "snp: {products: {Genoa: {microcode_min: 84}}}";
    static const char two[] = "sgx: {advisories_allowed: [INTEL-SA-00615, INTEL-SA-00657]}";
    struct cas_world w;

    (void)state;
    world_start(&w);
    bring_section(&w, 2, "snp: {products: {Milan: {microcode_min: 219}}}", "snp");
    bring_section(&w, 3, genoa, NULL);
    world_expect(&w, "POLICY", "snp on more products");
    bring_section(&w, 3, genoa, "snp");
    world_expect(&w, "OK", "");
    world_restart(&w);
    bring_section(&w, 4, "snp: {microcode_min: 84}", "snp");
    world_expect(&w, "POLICY", "was 219 and would be 84 on Milan");
    bring_section(&w, 4, "sgx: {advisories_allowed: [INTEL-SA-00615]}", "sgx");
    bring_section(&w, 5, two, NULL);
    world_expect(&w, "POLICY", "sgx with more advisories");
    bring_section(&w, 5, two, "sgx");
    world_expect(&w, "OK", "");
    world_end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_detour_makes_rules_weaker),
        cmocka_unit_test(test_new_evidence_takes_a_word_and_is_logged),
        cmocka_unit_test(test_every_rule_outlasts_a_detour_and_a_restart),
        cmocka_unit_test(test_more_products_and_advisories_take_a_word),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
