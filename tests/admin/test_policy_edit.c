// SPDX-License-Identifier: Apache-2.0
/* Measurements enter and leave a policy however its owner has written the lists. */
#include "admin/policy_edit.h"
#include "admin/role_rules.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void test_lists(void **state)
{
    static const struct {
        const char *before, *both, *after;
    } cases[] = {
        {"m: [aa]\n", "m: [aa, bb]\n", "m: [bb]\n"},
        {"m: [cc, \"AA\", dd]", "m: [cc, \"AA\", bb, dd]", "m: [cc, bb, dd]"},
        {"m: [aa]\ne: ['aa']", "m: [aa, bb]\ne: ['aa', bb]", "m: [bb]\ne: [bb]"},
        {"m: [ # ours\n  aa\n]", "m: [ # ours\n  aa, bb\n]", "m: [ # ours\n  bb\n]"},
        {"m:\n  - aa # old\nx: 1", "m:\n  - aa # old\n  - bb\nx: 1", "m:\n  - bb\nx: 1"},
        {"m:\r\n- 'aa'\r\n", "m:\r\n- 'aa'\r\n- bb\r\n", "m:\r\n- bb\r\n"},
    };

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        char *forward = policy_edit_add(cases[i].before, "aa", "bb"), *back = strdup(cases[i].both);

        assert_string_equal(forward, cases[i].both);
        policy_edit_remove(forward, "aa");
        assert_string_equal(forward, cases[i].after);
        policy_edit_remove(back, "bb");
        assert_string_equal(back, cases[i].before);
        free(forward);
        free(back);
    }
}

static void test_what_is_no_item(void **state)
{
    static const char *const texts[] = {"",        "# m: [aa]", "m: [aaa]", "value: aa",
                                        "c: x-aa", "m: [\"aa",  "m: [a",    "m: ["};

    (void)state;
    for (size_t i = 0; i < countof(texts); i++) {
        assert_false(policy_edit_names(texts[i], "aa"));
    }
}

static void test_top_level_keys(void **state)
{
    static const char *const cases[][3] = {
        {"a: 1", "x", "a: 1\nbackup: x\n"},
        {"backups: 1\nb:\n  backup: 2\n", NULL, "backups: 1\nb:\n  backup: 2\n"},
        {"backup:\r\n  a: 1\r\n# in\r\n\r\n  b: 2\r\n# after\r\nc: 3", "x",
         "backup: x\n# after\r\nc: 3"},
        {"a: 1\nbackup: {b: 2} # ours\nc: 3\n", NULL, "a: 1\nc: 3\n"}};

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        char *text = policy_edit_top(cases[i][0], "backup", cases[i][1]);

        assert_string_equal(text, cases[i][2]);
        free(text);
    }
}

/* Each %s stands for a part that one edit changes. The rest must stay byte for byte. */
#define POLICY                                                                                     \
    "\xEF\xBB\xBF# Zo\xC3\xAB's cluster \xE2\x80\x94 policy: 9\r\n"                                \
    "\"policy\": '%s' # raised by each change\r\n"                                                 \
    "roles:\n"                                                                                     \
    "  # replicas first\n"                                                                         \
    "%s"                                                                                           \
    "  - evidence: | # gr\xC3\xBCn\n"                                                              \
    "%s"                                                                                           \
    "    role: \"replica\"\n"                                                                      \
    "configuration: |\n"                                                                           \
    "  # \xC3\xA4 eviction: none\n"                                                                \
    "  %svalue_max: %s # enough\n"                                                                 \
    "  members:\n"                                                                                 \
    "    - eviction: elsewhere\n"
#define RULES(list) "      version: 1\n      sgx:\n        mrenclave: " list " # ours\n"

static void assert_policy(char *text, const char *version, const char *role, const char *rules,
                          const char *setting, const char *size)
{
    char wanted[1024];

    (void)snprintf(wanted, sizeof(wanted), POLICY, version, role, rules, setting, size);
    assert_non_null(text);
    assert_string_equal(text, wanted);
    free(text);
}

static void test_comments_and_layout_survive(void **state)
{
    static const char rules[] = RULES("[aa]"), other[] = "sgx:\n\n  mrenclave: [bb, cc]\n";
    char p[1024];

    (void)state;
    (void)snprintf(p, sizeof(p), POLICY, "9", "", rules, "", "\"1MiB\"");
    assert_policy(policy_edit_next(p), "10", "", rules, "", "\"1MiB\"");
    assert_policy(policy_edit_size(p, "value_max", 2048), "9", "", rules, "", "2KiB");
    assert_policy(policy_edit_setting(p, "eviction", "x"), "9", "", rules, "eviction: x\n  ",
                  "\"1MiB\"");
    assert_policy(policy_edit_add_role(p, "las", "a: 1\nb: 2"), "9",
                  "  - role: las\n    evidence: |\n      a: 1\n      b: 2\n", rules, "",
                  "\"1MiB\"");
    assert_policy(policy_edit_evidence(p, "replica", other), "9", "",
                  "      sgx:\n        mrenclave: [bb, cc]\n", "", "\"1MiB\"");
    assert_policy(policy_edit_programs(p, "replica", other), "9", "", RULES("[bb, cc]"), "",
                  "\"1MiB\"");
    assert_null(policy_edit_evidence(p, "cas", other));
    assert_null(policy_edit_gateway(p, "port", "1"));
}

static void test_what_cannot_be_edited(void **state)
{
    static const char *const texts[] = {
        "",         "policy",          "policy: [",
        "[policy]", "policy: &a [*a]", "roles: [{role: cas}]\nconfiguration: \"a: 1\""};

    (void)state;
    for (size_t i = 0; i < countof(texts); i++) {
        assert_null(policy_edit_next(texts[i]));
        assert_null(policy_edit_add_role(texts[i], "las", "a: 1"));
        assert_null(policy_edit_setting(texts[i], "a", "2"));
    }
}

static void test_a_rule_goes_into_its_section(void **state)
{
    static const char *const cases[][2] = {
        {"snp: # ours\n    # first\n    a: 1\n", "snp: # ours\n    # first\n    x: 0\n    a: 1\n"},
        {"{tdx: {a: 1}, 'snp': {}}", "{tdx: {a: 1}, 'snp': {x: 0, }}"},
        {"tdx:\n  a: 'snp: 1'\nsnp:\n  b: 2\n", "tdx:\n  a: 'snp: 1'\nsnp:\n  x: 0\n  b: 2\n"}};

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        char *text = strdup(cases[i][0]);
        struct explain why;

        assert_int_equal(role_rules_insert(&text, ATTEST_SNP, "x: 0", &why), OK);
        assert_string_equal(text, cases[i][1]);
        free(text);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_lists),
                                       cmocka_unit_test(test_comments_and_layout_survive),
                                       cmocka_unit_test(test_what_cannot_be_edited),
                                       cmocka_unit_test(test_a_rule_goes_into_its_section),
                                       cmocka_unit_test(test_top_level_keys),
                                       cmocka_unit_test(test_what_is_no_item)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
