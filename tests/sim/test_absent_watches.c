// SPDX-License-Identifier: Apache-2.0
/* WATCH of an absent key while its tombstones are collected (GW-33, WCH-13). */
#include "sim/faults/replica_plants.h"
#include "tests/sim/connections_world.h"

#include <stdcountof.h>

/* GW-33. The pauses end before, while and after the tombstone is collected. */
static uint32_t missed_lives(unsigned plants)
{
    struct connection *c, *rival;
    struct swarm s = trips_swarm(3, RTT_NS);
    uint32_t missed_n = 0;

    s.collect_ns = 20 * RTT_NS;
    open_gateways_at(s, 2, plants);
    c = add_connection(0, NULL);
    rival = add_connection(1, NULL);
    for (uint32_t turn = 0; turn < 80; turn++) {
        const bool has_rival = turn % 2 == 0;

        c->null_n = 0;
        (void)ask(c, "watch claim");
        if (has_rival) {
            (void)ask(rival, "set claim theirs");
            (void)ask(rival, "del claim");
        }
        trips_pass(w.trips, turn * RTT_NS);
        (void)ask(c, "multi");
        (void)ask(c, "set claim mine");
        (void)ask(c, "exec");
        (void)ask(c, "del claim");
        assert_true(has_rival || c->null_n == 0);
        missed_n += has_rival && c->null_n == 0;
    }
    trips_close(w.trips);
    return missed_n;
}

static void exec_notices_a_key_that_came_and_went(void **state)
{
    (void)state;
    assert_int_equal(missed_lives(0), 0);
    assert_in_range(missed_lives(GATEWAY_PLANT_WATCH_UNSUBSCRIBED), 1, 39);
}

/* The key comes and goes, and its tombstone is collected, while the gateway hears nothing. */
static void exec_fails_after_a_gap_in_its_subscription(void **)
{
    static const uint64_t gaps_ms[] = {2100, 10000};

    for (size_t i = 0; i < 4 * countof(gaps_ms); i++) {
        const uint64_t gap_ns = gaps_ms[i / 4] * 1000000;
        struct swarm s = trips_swarm(3, RTT_NS);
        struct connection *c, *rival;
        uint64_t until_ns;

        s.collect_ns = 5 * RTT_NS;
        open_gateways_at(s, 2, 0);
        c = add_connection(0, nullptr);
        rival = add_connection(1, nullptr);
        (void)ask(c, "watch claim");
        (void)ask(c, "multi");
        (void)ask(c, "get claim");
        trips_pass(w.trips, i / 2 % 2 * 20 * RTT_NS); /* The subscription stands, or not yet. */
        until_ns = trips_run(w.trips)->world.now_ns + gap_ns;
        if (i % 2 == 0) {
            proxy_cut(c->gateway, 7, until_ns);
        } else {
            proxy_pause(c->gateway, until_ns);
        }
        (void)ask(rival, "set claim theirs");
        (void)ask(rival, "del claim");
        trips_pass(w.trips, gap_ns);
        (void)ask(c, "exec");
        assert_int_equal(c->null_n, 1);
        trips_close(w.trips);
    }
}

static void a_long_watch_outlasts_the_collection_of_other_keys(void **)
{
    struct swarm s = trips_swarm(3, RTT_NS);
    struct connection *c, *rival;

    s.collect_ns = 5 * RTT_NS;
    open_gateways_at(s, 2, 0);
    c = add_connection(0, nullptr);
    rival = add_connection(1, nullptr);
    (void)ask(c, "watch claim");
    (void)ask(rival, "set other theirs");
    (void)ask(rival, "del other");
    trips_pass(w.trips, UINT64_C(5500000000));
    (void)ask(c, "multi");
    (void)ask(c, "exec");
    assert_int_equal(c->null_n, 0);
    trips_close(w.trips);
}

enum { TURNS = 500, REPLICAS = 3 };

/* The links to one replica are slow, so that a delete can arrive there after the subscription. */
static void draw_delays(struct prng *p)
{
    struct zones *z = &trips_run(w.trips)->swarm.zones;
    const uint64_t slow = prng_below(p, REPLICAS);

    for (uint32_t to = 0; to < REPLICAS; to++) {
        z->one_way_ns[ZONE_OUTSIDE][to] = prng_below(p, RTT_NS / 10);
        z->one_way_ns[to][ZONE_OUTSIDE] = prng_below(p, RTT_NS / 10);
        for (uint32_t from = 0; from < REPLICAS; from++) {
            z->one_way_ns[from][to] = prng_below(p, to == slow ? RTT_NS : RTT_NS / 20);
        }
    }
}

/* Delays messages to the first gateway, so that a whole collection fits between two notices. */
static void delay_notices(struct prng *p)
{
    struct zones *z = &trips_run(w.trips)->swarm.zones;

    for (uint32_t from = 0; from < REPLICAS; from++) {
        z->one_way_ns[from][ZONE_OUTSIDE] = prng_below(p, 60 * RTT_NS);
    }
}

/* Returns how many of the EXECs answer null. */
static uint32_t aborts_with_late_notices(bool has_rival, uint64_t bug)
{
    struct swarm s = trips_swarm(REPLICAS, RTT_NS / 10);
    struct connection *c, *rival;
    struct prng p = {1};

    s.collect_ns = 5 * RTT_NS;
    s.zones.of_client[1] = 0;
    replica_bug = bug;
    open_gateways_at(s, 2, 0);
    c = add_connection(0, NULL);
    rival = add_connection(1, NULL);
    for (uint32_t turn = 0; turn < TURNS; turn++) {
        draw_delays(&p);
        (void)ask(rival, "set claim old");
        (void)ask(rival, "del claim");
        (void)ask(c, "watch claim");
        delay_notices(&p);
        if (has_rival) {
            trips_pass(w.trips, 2 * RTT_NS);
            (void)ask(rival, "set claim theirs");
            (void)ask(rival, "del claim");
        }
        trips_pass(w.trips, 400 * RTT_NS);
        draw_delays(&p);
        (void)ask(c, "multi");
        (void)ask(c, "set claim mine");
        (void)ask(c, "exec");
        trips_pass(w.trips, 100 * RTT_NS);
    }
    assert_int_equal(c->refused_n + rival->refused_n, 0);
    trips_close(w.trips);
    replica_bug = 0;
    return c->null_n;
}

static void exec_ignores_late_notices_of_an_earlier_delete(void **state)
{
    (void)state;
    assert_int_equal(aborts_with_late_notices(false, 0), 0);
    assert_int_not_equal(aborts_with_late_notices(false, REPLICA_PLANT_WATCH_FORGETS_TOMBSTONE), 0);
}

static void exec_fails_after_late_notices_of_a_new_delete(void **state)
{
    (void)state;
    assert_int_equal(aborts_with_late_notices(true, 0), TURNS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(exec_notices_a_key_that_came_and_went),
        cmocka_unit_test(exec_fails_after_a_gap_in_its_subscription),
        cmocka_unit_test(a_long_watch_outlasts_the_collection_of_other_keys),
        cmocka_unit_test(exec_ignores_late_notices_of_an_earlier_delete),
        cmocka_unit_test(exec_fails_after_late_notices_of_a_new_delete),
    };
    const int failed_n = cmocka_run_group_tests(tests, NULL, NULL);

    uses_intents = true;
    return failed_n + cmocka_run_group_tests(tests, NULL, NULL);
}
