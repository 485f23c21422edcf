// SPDX-License-Identifier: Apache-2.0
/* A supervisor ends its replica for what the CAS says of that process, and of no other (CAS-70). */
#include "admin/supervisor/machine/incarnation.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum entry { ABSENT, VACANT, SILENT, LIVE };

static enum incarnation_state observe(struct incarnation *i, bool is_keyless, enum entry entry,
                                      int number)
{
    json_t *node = json_pack("{s:i,s:b,s:b}", "incarnation", number, "joined", entry >= SILENT,
                             "live", entry == LIVE);
    enum incarnation_state result =
        incarnation_observe(i, entry == ABSENT ? NULL : node, is_keyless);

    json_decref(node);
    return result;
}

static void test_a_slow_start_outlasts_the_end_of_the_predecessor(void **state)
{
    struct incarnation i = {0};

    (void)state;
    assert_int_not_equal(observe(&i, true, LIVE, 3), INCARNATION_FORMER);
    assert_int_equal(observe(&i, true, SILENT, 3), INCARNATION_UNKNOWN);
    assert_int_equal(observe(&i, true, ABSENT, 0), INCARNATION_UNKNOWN);
    assert_int_equal(observe(&i, true, VACANT, 4), INCARNATION_UNKNOWN);
    assert_int_equal(observe(&i, true, LIVE, 4), INCARNATION_CURRENT);
}

static void test_a_replica_that_hangs_becomes_a_former_member(void **state)
{
    (void)state;
    for (int is_keyless = 0; is_keyless < 2; is_keyless++) {
        struct incarnation i = {0};

        assert_int_not_equal(observe(&i, is_keyless, VACANT, 4), INCARNATION_FORMER);
        assert_int_equal(observe(&i, is_keyless, SILENT, 4), INCARNATION_CURRENT);
        assert_int_equal(observe(&i, is_keyless, VACANT, 5), INCARNATION_FORMER);
        assert_int_equal(observe(&i, is_keyless, ABSENT, 0), INCARNATION_FORMER);
    }
}

static void test_an_outdated_first_answer_ends_no_replica_that_joins(void **state)
{
    struct incarnation i = {0};

    (void)state;
    (void)observe(&i, true, SILENT, 1);
    (void)observe(&i, true, SILENT, 3);
    assert_int_equal(observe(&i, true, LIVE, 4), INCARNATION_CURRENT);
}

static void test_a_replica_that_joined_before_the_first_answer_is_recognized(void **state)
{
    struct incarnation i = {0};

    (void)state;
    for (int seconds = 0; seconds < 60; seconds += 5) {
        assert_int_equal(observe(&i, true, LIVE, 4), INCARNATION_CURRENT);
    }
    assert_int_equal(observe(&i, true, VACANT, 5), INCARNATION_FORMER);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_slow_start_outlasts_the_end_of_the_predecessor),
        cmocka_unit_test(test_a_replica_that_hangs_becomes_a_former_member),
        cmocka_unit_test(test_an_outdated_first_answer_ends_no_replica_that_joins),
        cmocka_unit_test(test_a_replica_that_joined_before_the_first_answer_is_recognized),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
