// SPDX-License-Identifier: Apache-2.0
/* When a thread looks for work before it sleeps. */
#include "os/courtesy.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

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

static uint64_t patience_after(uint64_t work_ns, uint64_t wait_ns)
{
    struct courtesy c = {.gap_ns = COURTESY_GAP_MAX_NS};

    for (int i = 0; i < 100; i++) {
        courtesy_worked(&c, work_ns);
        courtesy_waited(&c, wait_ns);
    }
    return courtesy_patience(&c, SECOND);
}

static void long_work_earns_long_polling_but_not_between_rare_requests(void **state)
{
    (void)state;
    assert_int_equal(patience_after(10 * US, 800 * US), 0);
    assert_in_range(patience_after(150 * US, 800 * US), 800 * US, 2000 * US);
    assert_in_range(patience_after(SECOND, 800 * US), 800 * US, 2000 * US);
    assert_int_equal(patience_after(150 * US, 2500 * US), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_rounds_of_an_idle_group_start_no_polling_but_load_does),
        cmocka_unit_test(long_work_earns_long_polling_but_not_between_rare_requests),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
