// SPDX-License-Identifier: Apache-2.0
/* Counts the round trips of pipelines through a gateway, in virtual time. It prints its figures. */
#include "tests/sim/connections_world.h"

#include <stdcountof.h>

static void sets(struct connection *c)
{
    for (int i = 0; i < 100; i++) {
        command(c, "set key%d value", i);
    }
}

static void increments_of_one(struct connection *c)
{
    for (int i = 0; i < 100; i++) {
        command(c, "incr counter");
    }
}

static void increments(struct connection *c)
{
    for (int i = 0; i < 100; i++) {
        command(c, "incr counter%d", i);
    }
}

static void gets(struct connection *c)
{
    for (int i = 0; i < 100; i++) {
        command(c, "get key%d", i);
    }
}

static void sets_then_gets(struct connection *c)
{
    (w.numbers++ % 2 == 0 ? sets : gets)(c);
}

static void a_pipeline_takes_a_few_round_trips(void **state)
{
    static const struct {
        const char *name;
        void (*write)(struct connection *c);
        double most[2]; /* staged, and with intents */
    } cases[] = {{"SETs", sets, {2.5, 6.5}},
                 {"INCRs of one key", increments_of_one, {3.5, 3.5}},
                 {"INCRs", increments, {3.5, 8.5}},
                 {"GETs", gets, {1.5, 2.5}},
                 {"SETs, then GETs", sets_then_gets, {2.5, 7.5}}};

    (void)state;
    open_gateways(1, 0, false);
    for (size_t i = 0; i < countof(cases); i++) {
        struct sum s;

        w.connections_n = 0;
        (void)add_connection(0, cases[i].write);
        run_for(30); /* The first also reads the clock, and opens a record. */
        trips_pass(w.trips, 10 * RTT_NS);
        run_for(40);
        s = sum_of(cases[i].write);
        printf("100 %s: at most %.1f round trips\n", cases[i].name, s.longest);
        assert_true(s.longest <= cases[i].most[uses_intents] && s.refused_n == 0);
    }
    trips_close(w.trips);
}

static void short_pipeline(struct connection *c)
{
    for (int i = 0; i < 16; i++) {
        command(c, "set key%u value", w.numbers++ % 100000);
    }
}

static void pipeline_of_types(struct connection *c)
{
    const uint32_t n = w.numbers++;

    command(c, "hset hash%zu field %08u", c->session, n);
    command(c, "sadd set%zu %u", c->session, n % 20);
    command(c, "incr number%zu", c->session);
    command(c, "get other");
}

static void long_pipeline(struct connection *c)
{
    for (int i = 0; i < 20000; i++) {
        command(c, "set key%d value", i);
    }
}

/* STG-1, GW-17. The gateway is beside a replica. */
static void staged_pipelines_take_one_round_trip(void **state)
{
    static const struct {
        const char *name;
        void (*write)(struct connection *c);
        uint32_t connections_n;
        double most;
    } cases[] = {{"16 SETs", short_pipeline, 1, 1.5},
                 {"16 SETs", short_pipeline, 50, 2.0},
                 {"commands of four types", pipeline_of_types, 8, 1.5},
                 {"20,000 SETs", long_pipeline, 1, 18}};

    (void)state;
    for (size_t i = 0; i < 2 * countof(cases); i++) {
        struct swarm swarm = trips_swarm(3, RTT_NS);
        struct sum s;

        swarm.zones.of_client[0] = 1;
        swarm.durable = swarm.dynamic = i % 2 == 1;
        open_gateways_at(swarm, 1, 0);
        for (uint32_t n = 0; n < cases[i / 2].connections_n; n++) {
            (void)add_connection(0, cases[i / 2].write);
        }
        run_for(15);
        run_for(10);
        s = sum_of(cases[i / 2].write);
        printf("%u x %s%s: at most %.1f round trips\n", cases[i / 2].connections_n,
               cases[i / 2].name, swarm.durable ? ", durable" : "", s.longest);
        assert_true(s.longest <= cases[i / 2].most && s.refused_n == 0);
        trips_close(w.trips);
    }
}

/* Sends so many commands one by one, as redis-rb 4 does. Returns the round trips until the last
 * reply. */
static double send_in_pieces(struct connection *c, int commands_n)
{
    const uint64_t began_ns = now_ns();

    for (int i = 0; i < commands_n; i++) {
        command(c, i == 0 ? "sadd set %d" : "lpush list%d job", i);
        proxy_send(c->gateway, c->session);
        trips_pass(w.trips, RTT_NS / 50);
    }
    for (take_replies(c); c->owed_n > 0; take_replies(c)) {
        trips_step(w.trips);
    }
    assert_int_equal(c->refused_n, 0);
    return (double)(now_ns() - began_ns) / (double)RTT_NS;
}

/* GW-61 */
static void a_pipeline_that_arrives_in_pieces_takes_one_round_trip(void **state)
{
    struct swarm swarm = trips_swarm(3, RTT_NS);
    struct connection *c;

    (void)state;
    swarm.zones.of_client[0] = 1;
    open_gateways_at(swarm, 1, 0);
    c = add_connection(0, NULL);
    for (int i = 0; i < 30; i++) {
        const double trips = send_in_pieces(c, 4);

        assert_true(i < 15 || trips <= 1.5);
    }
    /* The first command alone waits in vain once. The timer has a resolution of a millisecond. */
    assert_true(send_in_pieces(c, 1) <= 2.5);
    assert_true(send_in_pieces(c, 1) <= 1.2);
    for (int i = 0; i < 20; i++) {
        const double trips = send_in_pieces(c, 3);

        assert_true(i < 10 || trips <= 1.5);
    }
    trips_close(w.trips);
}

static void with_intents_a_pipeline_takes_a_few_more(void **state)
{
    uses_intents = true;
    a_pipeline_takes_a_few_round_trips(state);
    uses_intents = false;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(staged_pipelines_take_one_round_trip),
        cmocka_unit_test(a_pipeline_that_arrives_in_pieces_takes_one_round_trip),
        cmocka_unit_test(a_pipeline_takes_a_few_round_trips),
        cmocka_unit_test(with_intents_a_pipeline_takes_a_few_more),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
