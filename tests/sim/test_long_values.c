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

/* CLI-1: at 4 Mbit/s each hop takes a value two seconds, and the timeout is the gateway's. */
static void a_transfer_that_makes_progress_does_not_time_out(void **state)
{
    struct trips_load put = {TRIPS_PUT,  .ops_n = 2,        .keys_n = 2,
                             .depth = 2, .timeout_ms = 900, .value_bytes = MIB / 2};
    struct trips_load get = {TRIPS_GET, .ops_n = 2, .keys_n = 2, .depth = 2, .timeout_ms = 900};

    (void)state;
    for (int extends = 0; extends < 2; extends++) {
        struct swarm s = trips_swarm(3, MS);
        struct trips *t;

        s.paths =
            (struct paths){.bytes_per_s = 500000, .queue_ns = 40 * MS, .extends_timeouts = extends};
        t = trips_open(&s, 1);
        assert_int_equal(trips_load(t, put).failed_n, extends ? 0 : 2);
        if (extends) {
            struct trips_result r = trips_load(t, get);

            assert_int_equal(r.failed_n, 0);
            assert_true(r.most_ns > 900 * MS);
        }
        trips_close(t);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(many_long_puts_all_succeed),
        cmocka_unit_test(a_transfer_that_makes_progress_does_not_time_out),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
