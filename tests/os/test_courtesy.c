// SPDX-License-Identifier: Apache-2.0
/* When a thread looks for work before it sleeps. */
#include "os/courtesy.h"
#include "os/quota.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

static const uint64_t US = 1000, SECOND = 1000000000;

/* Whether it would look after any of n short waits. */
static bool looks_within(struct courtesy *c, int n)
{
    bool looks = false;

    for (int i = 0; i < n; i++) {
        courtesy_waited(c, 20 * US);
        looks |= courtesy_patience(c, SECOND) != 0;
    }
    return looks;
}

static void the_rounds_of_an_idle_group_start_no_polling_but_load_does(void **state)
{
    struct courtesy c = {.gap_ns = COURTESY_GAP_MAX_NS};

    (void)state;
    for (int round = 0; round < 10; round++) {
        courtesy_waited(&c, 2 * SECOND);
        assert_false(looks_within(&c, 12));
    }
    assert_true(looks_within(&c, 12));
    assert_true(looks_within(&c, 100));
    courtesy_waited(&c, SECOND / 100);
    assert_true(looks_within(&c, 1));
}

/* Waits of 200 us, in every nth of which another thread runs. */
static void wait_beside_others(struct courtesy *c, int n)
{
    for (int i = 0; i < 100; i++) {
        courtesy_note_sharing(c, SECOND, US);
        courtesy_note_sharing(c, SECOND, i % n == 0 ? 30 * US : US);
        courtesy_waited(c, 200 * US);
    }
}

static void a_server_polls_only_for_short_waits_while_it_shares_its_core(void **state)
{
    struct courtesy c = {.gap_ns = COURTESY_GAP_MAX_NS};

    (void)state;
    wait_beside_others(&c, 3);
    assert_int_equal(courtesy_server_patience(&c, SECOND, 50 * US), COURTESY_POLL_NS);
    wait_beside_others(&c, 1);
    assert_int_equal(courtesy_server_patience(&c, SECOND, 50 * US), 0);
    assert_int_equal(courtesy_server_patience(&c, 2 * SECOND, 50 * US), COURTESY_POLL_NS);
    assert_true(looks_within(&c, 30));
    assert_int_equal(courtesy_server_patience(&c, SECOND, 50 * US), 50 * US);
}

static bool has_cpu_limit;

/* Replaces the function of os/quota.c. */
bool quota_can_throttle(void)
{
    return has_cpu_limit;
}

static void nothing_polls_under_a_cpu_limit(void **state)
{
    const uint64_t began_ns = clock_now_ns();
    struct courtesy c = {0};
    uint64_t later_ns;

    (void)state;
    assert_int_equal(courtesy_patience(&c, began_ns), COURTESY_POLL_NS);
    has_cpu_limit = true;
    courtesy_yield(&c);
    assert_int_equal(courtesy_patience(&c, began_ns + SECOND / 5), 0);
    assert_int_equal(courtesy_server_patience(&c, began_ns + SECOND / 5, 50 * US), 0);

    has_cpu_limit = false;
    later_ns = clock_now_ns() + SECOND;
    assert_false(courtesy_has_cpu_limit(later_ns));
    assert_int_equal(courtesy_patience(&c, later_ns), COURTESY_POLL_NS);
}

static void the_environment_can_turn_polling_off(void **state)
{
    const struct courtesy c = {0};

    (void)state;
    assert_int_equal(setenv("AVOCADO_POLL", "adaptive", 1), 0);
    courtesy_follow_environment();
    assert_int_equal(courtesy_patience(&c, SECOND), COURTESY_POLL_NS);
    assert_int_equal(setenv("AVOCADO_POLL", "never", 1), 0);
    courtesy_follow_environment();
    assert_int_equal(courtesy_patience(&c, SECOND), 0);
    assert_int_equal(courtesy_server_patience(&c, SECOND, 50 * US), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nothing_polls_under_a_cpu_limit),
        cmocka_unit_test(the_rounds_of_an_idle_group_start_no_polling_but_load_does),
        cmocka_unit_test(a_server_polls_only_for_short_waits_while_it_shares_its_core),
        cmocka_unit_test(the_environment_can_turn_polling_off), /* for the rest of the process */
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
