// SPDX-License-Identifier: Apache-2.0
/* Counts the round trips of lone operations between zones, in virtual time. With the argument
 * "table" or "contention" it prints figures instead. */
#include "sim/zones/trips.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static const uint64_t MS = UINT64_C(1000000);

enum { OPS_N = 40, OPS = TRIPS_TRANSFER + 1 };

struct layout {
    uint8_t nodes_n, client_zone;
    uint32_t rtt_ms;
    uint32_t far_ms, late_ms; /* of the node `odd` */
    uint8_t odd;
    uint64_t seed;
    bool stages; /* Otherwise its client commits with intents, as in a cluster of several groups. */
    bool is_durable;
};

static struct trips *open_layout(struct layout l)
{
    struct swarm s = trips_swarm(l.nodes_n, l.rtt_ms * MS);

    s.intent_clients = l.stages ? INTENTS_NO_CLIENT : INTENTS_ALL_CLIENTS;
    s.durable = s.dynamic = l.is_durable;
    s.zones.of_client[0] = l.client_zone;
    s.zones.late_ns[l.odd] = l.late_ms * MS;
    if (l.far_ms != 0) {
        zones_set_far(&s.zones, l.odd, l.far_ms * MS);
    }
    return trips_open(&s, l.seed);
}

/* The first operation of a client also reads the clock, or opens a record. */
static struct trips_result lone(struct trips *t, struct layout l, enum trips_op op, size_t bytes)
{
    struct trips_load load = {.op = op == TRIPS_GET ? TRIPS_PUT : op,
                              .ops_n = op == TRIPS_GET ? 32 : 16,
                              .value_bytes = bytes,
                              .pause_ns = 3 * MS * l.rtt_ms};
    struct trips_result r = trips_load(t, load);

    assert_int_equal(r.failed_n, 0);
    load.op = op;
    load.ops_n = OPS_N;
    r = trips_load(t, load);
    assert_int_equal(r.failed_n, 0);
    return r;
}

static const uint32_t rtts_ms[] = {1, 20, 100};

/* In tenths of a round trip, for the slowest of all. */
static uint64_t trips_of(struct layout l, enum trips_op op)
{
    struct trips *t = open_layout(l);
    const struct trips_result r = lone(t, l, op, 64);

    trips_close(t);
    return trips_tenths(l.nodes_n == 3 ? r.most_ns : r.p90_ns, l.rtt_ms * MS);
}

static void test_with_a_replica_in_its_zone_a_client_needs_one_round_trip(void **state)
{
    (void)state;
    for (uint8_t i = 0; i < 9; i++) {
        const struct layout l = {3, i % 3, rtts_ms[i / 3], .seed = i / 2U};

        assert_int_equal(trips_of(l, TRIPS_GET), 10);
        assert_int_equal(trips_of(l, TRIPS_PUT), 10);
        assert_int_equal(trips_of(l, TRIPS_INCR), 10);
        assert_int_equal(trips_of(l, TRIPS_TRANSFER), 40);
    }
}

static void test_from_outside_a_get_takes_one_and_a_write_two(void **state)
{
    (void)state;
    for (uint8_t i = 0; i < 3; i++) {
        const struct layout l = {3, ZONE_OUTSIDE, rtts_ms[i], .seed = i};

        assert_int_equal(trips_of(l, TRIPS_GET), 10);
        assert_int_equal(trips_of(l, TRIPS_PUT), 20);
        assert_int_equal(trips_of(l, TRIPS_INCR), 20);
        assert_int_equal(trips_of(l, TRIPS_TRANSFER), 60);
    }
}

/* TXN-24 */
static void test_a_transfer_for_update_saves_a_round_trip(void **state)
{
    (void)state;
    for (uint8_t i = 0; i < 6; i++) {
        const struct layout l = {3, i < 3 ? ZONE_OUTSIDE : i % 3, rtts_ms[i % 3], .seed = i};
        struct trips *t = open_layout(l);
        struct trips_result r;

        (void)lone(t, l, TRIPS_TRANSFER, 0);
        r = trips_load(t, (struct trips_load){TRIPS_TRANSFER, OPS_N, .is_for_update = true,
                                              .pause_ns = 3 * MS * l.rtt_ms});
        assert_int_equal(r.failed_n + r.conflicts_n, 0);
        assert_int_equal(trips_tenths(r.most_ns, l.rtt_ms * MS), i < 3 ? 50 : 30);
        trips_close(t);
    }
}

/* TXN-27, TXN-28: each transfer begins while the last one is still being settled. */
static void test_transfers_in_a_row_read_near_and_through_their_intents(void **state)
{
    (void)state;
    for (uint8_t i = 0; i < 4; i++) {
        const struct layout l = {3, i < 3 ? i : ZONE_OUTSIDE, 10, .seed = i};
        struct trips *t = open_layout(l);
        struct trips_result r;

        (void)lone(t, l, TRIPS_TRANSFER, 0);
        for (uint32_t keys_n = 2; keys_n <= 32; keys_n *= 16) {
            r = trips_load(t,
                           (struct trips_load){TRIPS_TRANSFER, OPS_N, keys_n, .reads_near = true});
            /* In a zone, a PLACE still queues behind the SETTLE of its key. */
            assert_int_equal(trips_tenths(r.p90_ns, 10 * MS), i == 3 ? 60 : keys_n == 2 ? 40 : 30);
            assert_int_equal(r.failed_n + r.conflicts_n, 0);
        }
        trips_close(t);
    }
}

/* STG-1. Each transfer begins as soon as the last one has ended, also on the same keys. */
static void test_a_staged_transfer_takes_one_round_trip(void **state)
{
    (void)state;
    for (uint8_t i = 0; i < 8; i++) {
        const bool is_outside = i % 4 == 3;
        const struct layout l = {3,
                                 is_outside ? ZONE_OUTSIDE : i % 4,
                                 10,
                                 .seed = i,
                                 .stages = true,
                                 .is_durable = i >= 4};
        struct trips *t = open_layout(l);
        struct trips_result r = lone(t, l, TRIPS_TRANSFER, 0);

        assert_int_equal(trips_tenths(r.most_ns, 10 * MS), is_outside ? 30 : 20);
        for (uint32_t keys_n = 2; keys_n <= 32; keys_n *= 16) {
            r = trips_load(t,
                           (struct trips_load){TRIPS_TRANSFER, OPS_N, keys_n, .reads_near = true});
            assert_int_equal(trips_tenths(r.most_ns, 10 * MS), is_outside ? 30 : 10);
            assert_int_equal(r.failed_n + r.conflicts_n, 0);
        }
        trips_close(t);
    }
}

/* One commit finds out whether an ejected partner is still slow (CLI-33), and waits for it. */
static void test_few_staged_commits_wait_for_a_far_or_slow_replica(void **state)
{
    (void)state;
    for (uint8_t i = 0; i < 6; i++) {
        const bool is_far = i < 3;
        const struct layout l = {
            3, (uint8_t)((i + 2) % 3), 1, is_far ? 20 : 0, is_far ? 0 : 20, i % 3,
            i, .stages = true};
        struct trips *t = open_layout(l);

        assert_in_range(trips_tenths(lone(t, l, TRIPS_TRANSFER, 0).p90_ns, MS), 20, 30);
        trips_close(t);
    }
}

/* ONCE-19 */
static void test_five_replicas_take_two_rounds_for_a_put(void **state)
{
    (void)state;
    for (uint8_t i = 0; i < 3; i++) {
        assert_int_equal(
            trips_of((struct layout){5, ZONE_OUTSIDE, .rtt_ms = rtts_ms[i]}, TRIPS_GET), 10);
        assert_int_equal(
            trips_of((struct layout){5, ZONE_OUTSIDE, .rtt_ms = rtts_ms[i]}, TRIPS_PUT), 30);
        assert_int_equal(trips_of((struct layout){5, i, .rtt_ms = rtts_ms[i]}, TRIPS_PUT), 20);
    }
}

/* CLI-34. Each node is the odd one in turn, and the client is outside or in a zone. */
static void test_nobody_waits_for_one_far_or_slow_replica(void **state)
{
    (void)state;
    for (uint8_t i = 0; i < 24; i++) {
        const bool is_far = i / 3 % 2 == 0;
        const uint8_t zone = (uint8_t)(i / 6 % 2 == 0 ? ZONE_OUTSIDE : (i + is_far) % 3);
        const struct layout l = {i < 12 ? 3 : 5,  zone,  1,        is_far ? 20 : 0,
                                 is_far ? 0 : 20, i % 3, .seed = i};

        assert_in_range(trips_of(l, TRIPS_GET), 10, 20);
        assert_in_range(trips_of(l, TRIPS_PUT), 10, 40);
        assert_in_range(trips_of(l, TRIPS_INCR), 10, 40);
        assert_in_range(trips_of(l, TRIPS_TRANSFER), 40, 100);
    }
}

static void test_a_coordinator_that_turns_slow_is_left_and_tried_again(void **state)
{
    const struct layout l = {3, 0, .rtt_ms = 1};
    const struct trips_load load = {TRIPS_PUT, 100, .pause_ns = 20 * MS};
    struct trips *t = open_layout(l);

    (void)state;
    (void)trips_load(t, load);
    trips_run(t)->swarm.zones.late_ns[0] = 100 * MS;
    for (unsigned i = 0; i < 10; i++) {
        assert_in_range(trips_tenths(trips_load(t, load).p90_ns, MS), 20, 60);
    }
    trips_run(t)->swarm.zones.late_ns[0] = 0;
    (void)trips_load(t, load);
    assert_int_equal(trips_tenths(trips_load(t, load).most_ns, MS), 10);
    trips_close(t);
}

static void test_timers_follow_a_round_trip_that_grows(void **state)
{
    const struct layout l = {3, ZONE_OUTSIDE, .rtt_ms = 1};
    struct trips *t = open_layout(l);

    (void)state;
    (void)lone(t, l, TRIPS_GET, 64);
    zones_init(&trips_run(t)->swarm.zones, 3, 50 * MS);
    (void)trips_load(t, (struct trips_load){TRIPS_INCR, .ops_n = 20});
    assert_int_equal(trips_tenths(lone(t, l, TRIPS_INCR, 0).p90_ns, 50 * MS), 20);
    assert_int_equal(trips_tenths(lone(t, l, TRIPS_GET, 64).p90_ns, 50 * MS), 10);
    trips_close(t);
}

static struct trips_result mix(uint8_t zone)
{
    struct trips *t = open_layout((struct layout){3, zone, .rtt_ms = 1});
    const struct trips_load load = {TRIPS_PUT, 1600, 1000, 16, .is_half_gets = true};
    struct trips_result r = trips_load(t, load);

    assert_int_equal(r.failed_n, 0);
    r = trips_load(t, load);
    trips_close(t);
    return r;
}

static void test_gets_beside_writes_take_one_round_trip(void **state)
{
    const struct trips_result inside = mix(0);

    (void)state;
    assert_int_equal(trips_tenths(inside.p90_ns, MS), 10);
    assert_int_equal(trips_tenths(mix(ZONE_OUTSIDE).p50_ns, MS), 10);
}

static void print_row(struct layout l)
{
    (void)printf("%5u %-7s %4u %4u %4u", l.nodes_n,
                 l.client_zone == ZONE_OUTSIDE ? "outside" : "zone", l.rtt_ms, l.far_ms, l.late_ms);
    for (unsigned op = 0; op < OPS; op++) {
        struct trips *t = open_layout(l);
        const struct trips_result r = lone(t, l, op, 64);
        const double rtt_ns = (double)(l.rtt_ms * MS);

        (void)printf(" | %5.1f %5.1f %5.1f", (double)r.p50_ns / rtt_ns, (double)r.p90_ns / rtt_ns,
                     (double)r.most_ns / rtt_ns);
        trips_close(t);
    }
    (void)putchar('\n');
}

/* Two clients in each zone. */
static struct trips *open_rivals(uint64_t rtt_ns, uint64_t seed)
{
    struct swarm s = trips_swarm(3, rtt_ns);

    s.clients_n = 6;
    for (uint32_t i = 0; i < s.clients_n; i++) {
        s.zones.of_client[i] = (uint8_t)(i % 3);
    }
    return trips_open(&s, seed);
}

/* Each client keeps `depth` operations in flight. The first load lets them find each other. */
static struct trips_result contend(struct trips *t, enum trips_op op, uint32_t keys_n,
                                   uint32_t depth)
{
    const struct trips_load load = {op,    op == TRIPS_INCR ? 1000 : 120, keys_n,
                                    depth, .timeout_ms = 30000,           .draws_keys = true};
    struct trips_result r = trips_load(t, load);

    assert_int_equal(r.failed_n, 0);
    r = trips_load(t, load);
    assert_int_equal(r.failed_n, 0);
    return r;
}

/* CLI-35. The limits are nine tenths of the rate of clients that always meet by the hash. */
static void test_zones_meet_at_the_coordinator_of_a_contended_key(void **state)
{
    static const struct {
        uint32_t keys_n, depth, trips_max;
    } shapes[] = {{1, 2, 278}, {5, 1, 396}, {11, 4, 125}};

    (void)state;
    for (unsigned i = 0; i < 6; i++) {
        const uint64_t rtt_ns = (i < 3 ? 1 : 10) * MS;
        struct trips *t = open_rivals(rtt_ns, 2);
        const struct trips_result r =
            contend(t, TRIPS_INCR, shapes[i % 3].keys_n, shapes[i % 3].depth);

        assert_in_range(r.total_ns / rtt_ns, 1, shapes[i % 3].trips_max);
        trips_close(t);
    }
}

static void test_a_contended_key_leaves_a_replica_that_turns_slow(void **state)
{
    (void)state;
    for (unsigned node = 0; node < 3; node++) {
        struct trips *t = open_rivals(MS, node);

        (void)contend(t, TRIPS_INCR, 1, 1);
        trips_run(t)->swarm.zones.late_ns[node] = 100 * MS;
        assert_in_range(contend(t, TRIPS_INCR, 1, 1).p90_ns, MS, 10 * MS);
        trips_close(t);
    }
}

static void print_contention(void)
{
    static const uint32_t shapes[][2] = {{1, 1}, {1, 2}, {5, 1}, {11, 4}, {101, 4}, {1001, 4}};

    (void)puts("RTT keys depth | operations in 100 round trips, p50, p90 and most of increment and "
               "transfer");
    for (unsigned i = 0; i < 12; i++) {
        const uint64_t rtt_ns = (i < 6 ? 1 : 10) * MS;
        const uint32_t *shape = shapes[i % 6];

        (void)printf("%4u %4u %5u", (unsigned)(rtt_ns / MS), shape[0], shape[1]);
        for (unsigned op = TRIPS_INCR; op < OPS; op++) {
            struct trips *t = open_rivals(rtt_ns, 1);
            const struct trips_result r = contend(t, op, shape[0] + op - TRIPS_INCR, shape[1]);

            (void)printf(" | %6.0f %6.1f %6.1f %6.1f",
                         (op == TRIPS_INCR ? 1e5 : 12e3) * (double)rtt_ns / (double)r.total_ns,
                         (double)r.p50_ns / (double)rtt_ns, (double)r.p90_ns / (double)rtt_ns,
                         (double)r.most_ns / (double)rtt_ns);
            trips_close(t);
        }
        (void)putchar('\n');
    }
}

static int print_table(void)
{
    (void)puts("nodes client   RTT  far late | round trips (p50, p90, most) of get, put, increment "
               "and transfer");
    for (uint8_t nodes_n = 3; nodes_n <= 5; nodes_n += 2) {
        for (unsigned i = 0; i < 6; i++) {
            print_row((struct layout){nodes_n, i < 3 ? ZONE_OUTSIDE : 0, .rtt_ms = rtts_ms[i % 3]});
        }
        for (uint8_t i = 0; i < 8; i++) {
            print_row((struct layout){nodes_n, i < 4 ? ZONE_OUTSIDE : 0, 1, i % 4 < 2 ? 20 : 0,
                                      i % 4 < 2 ? 0 : 100, (uint8_t)(1 + i % 2), .seed = i});
        }
    }
    return 0;
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_with_a_replica_in_its_zone_a_client_needs_one_round_trip),
        cmocka_unit_test(test_from_outside_a_get_takes_one_and_a_write_two),
        cmocka_unit_test(test_a_transfer_for_update_saves_a_round_trip),
        cmocka_unit_test(test_transfers_in_a_row_read_near_and_through_their_intents),
        cmocka_unit_test(test_a_staged_transfer_takes_one_round_trip),
        cmocka_unit_test(test_few_staged_commits_wait_for_a_far_or_slow_replica),
        cmocka_unit_test(test_five_replicas_take_two_rounds_for_a_put),
        cmocka_unit_test(test_nobody_waits_for_one_far_or_slow_replica),
        cmocka_unit_test(test_a_coordinator_that_turns_slow_is_left_and_tried_again),
        cmocka_unit_test(test_zones_meet_at_the_coordinator_of_a_contended_key),
        cmocka_unit_test(test_a_contended_key_leaves_a_replica_that_turns_slow),
        cmocka_unit_test(test_gets_beside_writes_take_one_round_trip),
        cmocka_unit_test(test_timers_follow_a_round_trip_that_grows),
    };

    if (argc == 2 && strcmp(argv[1], "contention") == 0) {
        print_contention();
        return 0;
    }
    return argc == 2 && strcmp(argv[1], "table") == 0 ? print_table()
                                                      : cmocka_run_group_tests(tests, NULL, NULL);
}
