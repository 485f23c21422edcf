// SPDX-License-Identifier: Apache-2.0
/* Counts the round trips of Redis commands among five replicas in three zones, in virtual time
 * (STG-50, STG-51, CHK-7). It prints its figures. */
#include "sim/faults/faults.h"
#include "sim/faults/replica_plants.h"
#include "tests/sim/connections_world.h"

#include <stdcountof.h>

enum { NODES = 5, ZONES = 3 };

struct shape {
    const char *zones; /* a letter for each node; a capital one is down */
    bool is_durable, has_workers;
};

static void hset(struct connection *c)
{
    command(c, "hset hash field %u", w.numbers++);
}

static void incr(struct connection *c)
{
    command(c, "incr counter");
}

static void transaction(struct connection *c)
{
    command(c, "multi");
    for (int i = 0; i < 6; i++) {
        command(c, "incr key%d", i);
    }
    command(c, "exec");
}

static void mget(struct connection *c)
{
    command(c, "mget key0 key1 key2 key3 key4 key5");
}

static void open_cluster(struct shape shape, uint8_t gateway_zone)
{
    struct swarm s = trips_swarm(NODES, RTT_NS);

    zones_init(&s.zones, ZONES, RTT_NS);
    for (int host = 0; host < NODES; host++) {
        s.zones.of_host[host] = (uint8_t)((shape.zones[host] | ('a' - 'A')) - 'a');
    }
    s.zones.of_client[0] = gateway_zone;
    s.durable = s.dynamic = shape.is_durable;
    if (shape.has_workers) {
        s.workers_n = s.groups_n = 4;
        s.groups_first = 1;
        s.keeps_groups = s.has_groups_of_five = true;
    }
    open_gateways_at(s, 1, 0);
    for (uint8_t host = 0; host < (uint8_t)NODES; host++) {
        if (shape.zones[host] < 'a') {
            process_end(trips_run(w.trips), replicas_of(trips_run(w.trips))->runs[host], false);
        }
    }
    trips_pass(w.trips, 3000 * RTT_NS);
}

/* The mean time of the slowest kind of command, in round trips. */
static double measure(struct shape shape, uint8_t gateway_zone)
{
    static void (*const loads[])(struct connection *c) = {hset, incr, transaction, mget};
    struct connection *c;
    double longest = 0;

    open_cluster(shape, gateway_zone);
    c = add_connection(0, hset);
    printf("%s%s%s, from %c:", shape.zones, shape.is_durable ? ", durable" : "",
           shape.has_workers ? ", 4 workers" : "", 'a' + gateway_zone);
    for (size_t i = 0; i < countof(loads); i++) {
        uint64_t began_ns;
        double trips;

        c->write = loads[i];
        run_for(30);
        began_ns = now_ns();
        run_for(60);
        trips = (double)(now_ns() - began_ns) / (double)RTT_NS / c->done_n;
        assert_int_equal(c->refused_n, 0);
        printf(" %.1f", trips);
        longest = trips > longest ? trips : longest;
    }
    printf("\n");
    trips_close(w.trips);
    return longest;
}

static void expect_one_round_trip(struct shape shape)
{
    for (uint8_t zone = 0; zone < (uint8_t)ZONES; zone++) {
        assert_true(measure(shape, zone) < 1.2);
    }
}

static void commits_and_reads_take_one_round_trip_from_each_zone(void **state)
{
    (void)state;
    expect_one_round_trip((struct shape){.zones = "abcab"});
    expect_one_round_trip((struct shape){.zones = "aabbc"});
}

static void also_with_disks_and_workers(void **state)
{
    (void)state;
    expect_one_round_trip((struct shape){"abcab", .is_durable = true});
    expect_one_round_trip((struct shape){"abcab", .has_workers = true});
    expect_one_round_trip((struct shape){"abcab", .is_durable = true, .has_workers = true});
}

/* Only one zone has two replicas that are up, so the nearest peer may be a dead end. */
static void a_path_finds_the_zone_with_two_replicas(void **state)
{
    (void)state;
    expect_one_round_trip((struct shape){.zones = "abccc"});
    expect_one_round_trip((struct shape){.zones = "abcaB"});
    replica_bug = ABD_PLANT_PATH_TAKES_NEAREST;
    assert_true(measure((struct shape){.zones = "abccc"}, 0) > 1.9);
    replica_bug = 0;
}

static void two_replicas_may_be_down(void **state)
{
    (void)state;
    for (uint8_t zone = 0; zone < (uint8_t)ZONES; zone++) { /* The three are in three zones. */
        assert_true(measure((struct shape){.zones = "abcAB"}, zone) < 2.2);
    }
    /* The zone a is lost. */
    assert_true(measure((struct shape){.zones = "AbcAb"}, 1) < 1.2);
    assert_true(measure((struct shape){"AbcAb", .is_durable = true, .has_workers = true}, 2) < 1.2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(commits_and_reads_take_one_round_trip_from_each_zone),
        cmocka_unit_test(also_with_disks_and_workers),
        cmocka_unit_test(a_path_finds_the_zone_with_two_replicas),
        cmocka_unit_test(two_replicas_may_be_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
