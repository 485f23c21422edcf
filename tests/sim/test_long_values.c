// SPDX-License-Identifier: Apache-2.0
/* Long values through a whole simulated cluster, on narrow and on slow paths. */
#include "sim/zones/trips.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static const uint64_t MS = UINT64_C(1000000);

enum { MIB = 1 << 20 };

/* RPC-29 */
static void many_long_puts_all_succeed(void **state)
{
    const struct swarm s = trips_swarm(3, MS);
    struct trips *t = trips_open(&s, 1);
    struct trips_result r = trips_load(t, (struct trips_load){TRIPS_PUT, .ops_n = 32, .keys_n = 4,
                                                              .depth = 32, .value_bytes = MIB});

    (void)state;
    assert_int_equal(r.failed_n, 0);
    assert_true(r.total_ns < 64 * MS);
    trips_close(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(many_long_puts_all_succeed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
