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

/* STORE-30: a worker has memory for a few such values at a time, and the others wait. */
static void long_values_wait_for_small_memory(void **state)
{
    struct swarm s = trips_swarm(3, MS);
    struct trips_load load = {TRIPS_PUT, .ops_n = 24, .keys_n = 24, .depth = 12,
                              .value_bytes = MIB};
    struct trips *t;

    (void)state;
    s.heap_bytes = (size_t)8 * MIB;
    s.clients_n = 2;
    t = trips_open(&s, 1);
    assert_int_equal(trips_load(t, load).failed_n, 0);
    load.op = TRIPS_GET;
    assert_int_equal(trips_load(t, load).failed_n, 0);
    trips_close(t);
}

static struct trips *open_slow(uint64_t mbit_per_s, bool spares_members, bool extends_timeouts,
                               uint64_t seed)
{
    struct swarm s = trips_swarm(3, MS);

    s.paths = (struct paths){.bytes_per_s = mbit_per_s * 125000,
                             .queue_ns = 40 * MS,
                             .is_lasting = true,
                             .spares_members = spares_members,
                             .extends_timeouts = extends_timeouts};
    return trips_open(&s, seed);
}

/* Two values at once, with the gateway's timeout. */
static struct trips_result transfer(struct trips *t, enum trips_op op)
{
    return trips_load(t, (struct trips_load){op, .ops_n = 2, .keys_n = 2, .depth = 2,
                                             .timeout_ms = 900, .value_bytes = MIB / 2});
}

/* CLI-1: the client's link has 1 Mbit/s, or every link has 8. */
static void a_transfer_that_makes_progress_does_not_time_out(void **state)
{
    (void)state;
    for (int is_client = 0; is_client < 2; is_client++) {
        struct trips *t = open_slow(is_client ? 1 : 8, is_client, false, 1);

        assert_int_equal(transfer(t, TRIPS_PUT).failed_n, 2);
        trips_close(t);
        /* CLI-53: in some runs a get must write back a value that one replica still lacks. */
        for (uint64_t seed = 1; seed <= (is_client ? 2 : 24); seed++) {
            struct trips_result r;

            t = open_slow(is_client ? 1 : 8, is_client, true, seed);
            assert_int_equal(transfer(t, TRIPS_PUT).failed_n, 0);
            r = transfer(t, TRIPS_GET);
            assert_int_equal(r.failed_n, 0);
            assert_true(!is_client || r.least_ns > 900 * MS);
            trips_close(t);
        }
    }
}

/* Repetitions make progress too, but cannot succeed after the write's end. */
static void a_put_that_is_too_slow_among_the_replicas_ends(void **state)
{
    struct trips *t = open_slow(2, false, true, 1);
    struct trips_result r = transfer(t, TRIPS_PUT);

    (void)state;
    assert_in_range(r.most_ns / MS, 0, 30000);
    trips_close(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(many_long_puts_all_succeed),
        cmocka_unit_test(long_values_wait_for_small_memory),
        cmocka_unit_test(a_transfer_that_makes_progress_does_not_time_out),
        cmocka_unit_test(a_put_that_is_too_slow_among_the_replicas_ends),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
