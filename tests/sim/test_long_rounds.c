// SPDX-License-Identifier: Apache-2.0
/* Counts the round trips and datagrams of long puts and gets from outside (ABD-21, ABD-27). */
#include "sim/replicas.h"
#include "sim/zones/trips.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>

#include <cmocka.h>

static const uint64_t RTT_NS = UINT64_C(10000000);

enum { MIB = 1 << 20, OPS_N = 3, PAYLOAD = 1300 /* of a datagram, at least */ };

static struct trips *open_cluster(uint8_t nodes_n, uint64_t seed)
{
    const struct swarm s = trips_swarm(nodes_n, RTT_NS);

    return trips_open(&s, seed);
}

/* Of so many transfers, if each fragment is acknowledged by itself. */
static uint64_t datagrams_for(unsigned transfers, size_t bytes)
{
    return (bytes / PAYLOAD + 20) * 2 * transfers;
}

/* The first operations open the windows. */
static struct trips_result lone(struct trips *t, enum trips_op op, size_t bytes)
{
    const struct trips_load load = {
        .op = op, .ops_n = OPS_N, .keys_n = 2, .value_bytes = bytes, .pause_ns = 8 * RTT_NS};
    struct trips_result r = trips_load(t, load);

    assert_int_equal(r.failed_n, 0);
    r = trips_load(t, load);
    assert_int_equal(r.failed_n, 0);
    return r;
}

static void test_a_put_takes_two_round_trips_and_a_get_one(void **state)
{
    const size_t sizes[] = {100 << 10, MIB};

    (void)state;
    for (size_t i = 0; i < countof(sizes); i++) {
        struct trips *t = open_cluster(3, 1 + i);
        const struct trips_result put = lone(t, TRIPS_PUT, sizes[i]);
        const struct trips_result get = lone(t, TRIPS_GET, sizes[i]);

        assert_int_equal(trips_tenths(put.p50_ns, RTT_NS), 20);
        assert_int_equal(trips_tenths(get.p50_ns, RTT_NS), 10);
        assert_in_range(put.datagrams / OPS_N, 0, datagrams_for(3, sizes[i]));
        assert_in_range(get.datagrams / OPS_N, 0, datagrams_for(1, sizes[i]));
        trips_close(t);
    }
}

/* A new session needs several round trips for the value, and the look waits for them. */
static void test_the_first_get_fetches_the_value_once(void **state)
{
    struct trips *t = open_cluster(3, 1);
    struct trips_load load = {.op = TRIPS_PUT, .ops_n = 1, .keys_n = 1, .value_bytes = MIB};
    struct trips_result r;

    (void)state;
    assert_int_equal(trips_load(t, load).failed_n, 0);
    trips_pass(t, 50 * RTT_NS);
    load.op = TRIPS_GET;
    r = trips_load(t, load);
    assert_int_equal(r.failed_n, 0);
    assert_in_range(r.datagrams, 0, datagrams_for(1, MIB));
    trips_close(t);
}

static void test_with_five_replicas(void **state)
{
    struct trips *t = open_cluster(5, 1);

    (void)state;
    assert_in_range(trips_tenths(lone(t, TRIPS_PUT, MIB).p50_ns, RTT_NS), 0, 60);
    assert_int_equal(trips_tenths(lone(t, TRIPS_GET, MIB).p50_ns, RTT_NS), 10);
    trips_close(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_put_takes_two_round_trips_and_a_get_one),
        cmocka_unit_test(test_the_first_get_fetches_the_value_once),
        cmocka_unit_test(test_with_five_replicas),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
