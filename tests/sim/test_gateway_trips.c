// SPDX-License-Identifier: Apache-2.0
/* Counts what commands and shared keys cost through gateways outside of three zones, in round
 * trips of virtual time. It prints its figures. */
#include "tests/sim/connections_world.h"

#include <stdcountof.h>

/* ---- reads beside writes ---- */

static void read_pages(struct connection *c)
{
    char keys[400];
    int n = 0;

    for (int i = 0; i < 50; i++) {
        n += snprintf(keys + n, sizeof(keys) - (size_t)n, " page%d", i);
    }
    command(c, "mget%s", keys);
}

static void write_page(struct connection *c)
{
    command(c, "set %s%u text", w.prefix, w.numbers++ * 7 % 50);
}

static struct sum reads_beside(const char *prefix, uint32_t writers_n, unsigned plants)
{
    struct sum s;

    open_gateways(1, plants, false);
    w.prefix = "page";
    for (uint32_t i = 0; i < writers_n; i++) {
        (void)add_connection(0, write_page);
    }
    run_for(50);
    w.prefix = prefix;
    for (uint32_t i = 0; i < 4; i++) {
        (void)add_connection(0, read_pages);
    }
    run_for(100);
    s = sum_of(read_pages);
    printf("MGET of 50 keys beside %u writers of %s keys%s: %u in 100 round trips, %u refused; "
           "%u SETs; the longest %.0f\n",
           writers_n, prefix, plants != 0 ? " without locks" : "", s.done_n, s.refused_n,
           sum_of(write_page).done_n, s.longest);
    trips_close(w.trips);
    return s;
}

static void reads_do_not_starve(void **state)
{
    /* Four readers take turns with the writers, and each turn is two round trips. */
    const uint32_t least = 90;

    (void)state;
    assert_true(reads_beside("other", 4, 0).done_n >= 4 * least);
    for (uint32_t writers_n = 4; writers_n <= 64; writers_n *= 16) {
        const struct sum busy = reads_beside("page", writers_n, 0);

        assert_true(busy.refused_n == 0 && busy.done_n >= least && busy.longest < 5);
    }
    assert_true(reads_beside("page", 64, GATEWAY_PLANT_NO_LOCKS).longest > 5);
}

static void increment_page(struct connection *c)
{
    command(c, "incr page%u", w.numbers++ * 7 % 50);
}

static void write_two_pages(struct connection *c)
{
    const uint32_t n = w.numbers++;

    command(c, "mset page%u text page%u text", n * 7 % 50, n * 11 % 50);
}

static void read_pages_in_multi(struct connection *c)
{
    command(c, "multi");
    for (int i = 0; i < 50; i++) {
        command(c, "get page%d", i);
    }
    command(c, "exec");
}

/* Locks end at the gateway, so here it takes a fence (TXN-23). */
static void reads_finish_beside_other_gateways(void **state)
{
    static const struct {
        const char *name;
        void (*write)(struct connection *c);
    } cases[] = {{"SETs", write_page}, {"INCRs", increment_page}, {"MSETs", write_two_pages}};

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        struct sum mgets, multis, writes;

        open_gateways(GATEWAYS_MAX, 0, true);
        w.prefix = "page";
        for (uint32_t n = 0; n < 60; n++) {
            (void)add_connection(1 + n % 3, cases[i].write);
        }
        run_for(20);
        (void)add_connection(0, read_pages);
        (void)add_connection(1, read_pages_in_multi);
        run_for(200);
        mgets = sum_of(read_pages);
        multis = sum_of(read_pages_in_multi);
        writes = sum_of(cases[i].write);
        printf("%u %s through three gateways, the longest %.0f round trips: "
               "%u MGETs (%.0f) and %u MULTIs (%.0f) of their keys\n",
               writes.done_n, cases[i].name, writes.longest, mgets.done_n, mgets.longest,
               multis.done_n, multis.longest);
        assert_int_equal(mgets.refused_n + multis.refused_n + writes.refused_n, 0);
        assert_true(mgets.longest < 600 && multis.longest < 600 && writes.longest < 600);
        trips_close(w.trips);
    }
}

/* TXN-23. Plain writes ignore holds, so without a fence this reader would finish only when the
 * writers stop. */
static void a_fence_lets_a_reader_finish_while_writers_go_on(void **state)
{
    enum { TRIPS = 600 };
    struct sum reads;
    uint32_t writes_alone_n;

    (void)state;
    open_gateways(GATEWAYS_MAX, 0, true);
    w.prefix = "page";
    for (uint32_t n = 0; n < 60; n++) {
        (void)add_connection(1 + n % 3, write_page);
    }
    run_for(TRIPS);
    writes_alone_n = sum_of(write_page).done_n;
    (void)add_connection(0, read_pages);
    run_for(TRIPS);
    reads = sum_of(read_pages);
    printf("%u MGETs, the longest %.0f round trips, beside %u of %u SETs\n", reads.done_n,
           reads.longest, sum_of(write_page).done_n, writes_alone_n);
    assert_int_equal(reads.refused_n + sum_of(write_page).refused_n, 0);
    assert_true(reads.done_n >= TRIPS / 10 && reads.longest < (double)TRIPS / 4.0);
    assert_true(sum_of(write_page).done_n >= writes_alone_n * 0.4);
    trips_close(w.trips);
}

/* ---- transactions with shared keys ---- */

static void enqueue(struct connection *c)
{
    command(c, "multi");
    command(c, "set %s:%u 1", w.prefix, w.numbers++);
    command(c, "incr q:a");
    command(c, "incr q:b");
    command(c, "exec");
}

static struct sum transactions_through(uint8_t gateways_n, const char *prefix,
                                       bool are_clocks_apart)
{
    struct sum s;

    open_gateways(gateways_n, 0, are_clocks_apart);
    w.prefix = prefix;
    for (uint32_t i = 0; i < CONNECTIONS_MAX; i++) {
        (void)add_connection(i % gateways_n, enqueue);
    }
    run_for(100); /* Gateways learn of each other's clocks. */
    run_for(300);
    s = sum_of(enqueue);
    printf("MULTI with a key %s:N and two shared ones through %u gateways: %u in 300 round trips, "
           "at least %u for each client, %u refused, the longest %.0f round trips\n",
           prefix, gateways_n, s.done_n, s.least_n, s.refused_n, s.longest);
    for (uint32_t i = 0; i < gateways_n; i++) {
        const struct engine_counters *n = proxy_counters(w.gateways[i]);

        printf("  gateway %u: %" PRIu64 " batches, %" PRIu64 " conflicts, %" PRIu64 " split\n", i,
               n->batches, n->updates_repeated, n->batches_split);
    }
    assert_int_equal(s.refused_n, 0);
    trips_close(w.trips);
    return s;
}

static void enqueue_late(struct connection *c)
{
    enqueue(c);
}

/* One gateway commits without a pause, and has seen no rival when a client of another one begins.
 * Returns whether the latecomer commits often and never waits long, whichever clock is ahead. */
static bool latecomer_gets_turns(unsigned plants)
{
    bool does = true;

    for (uint32_t busy = 0; busy < GATEWAYS_MAX; busy++) {
        open_gateways(GATEWAYS_MAX, plants, true);
        w.prefix = "job";
        (void)add_connection(busy, enqueue);
        run_for(50);
        (void)add_connection((busy + 1) % GATEWAYS_MAX, enqueue_late);
        run_for(800);
        printf("a latecomer beside gateway %u: %u commits, the longest %.0f round trips\n", busy,
               sum_of(enqueue_late).done_n, sum_of(enqueue_late).longest);
        does &= sum_of(enqueue_late).done_n >= 10 && sum_of(enqueue_late).longest < 200;
        trips_close(w.trips);
    }
    return does;
}

/* TXN-13 */
static void a_clock_that_is_ahead_starves_no_transaction(void **state)
{
    (void)state;
    never_forwards = true;
    assert_true(latecomer_gets_turns(0));
    assert_true(!uses_intents || !latecomer_gets_turns(CORE_PLANT_TXN_BIRTHS_ONLY));
    never_forwards = false;
}

static void shared_keys_commit_together(void **state)
{
    const struct sum first = transactions_through(1, "job", false),
                     last = transactions_through(1, "work", false);

    (void)state;
    assert_true(first.done_n >= 3000 && last.done_n >= 3000);
    assert_true(transactions_through(GATEWAYS_MAX, "job", false).least_n >= 3);
    assert_true(transactions_through(GATEWAYS_MAX, "job", true).least_n >= 3);
    /* TXN-13. With forwarding, the gateways soon stop competing. */
    never_forwards = true;
    assert_true(transactions_through(GATEWAYS_MAX, "job", true).least_n >= 3 || !uses_intents);
    never_forwards = false;
}

/* ---- single commands ---- */

/* Sends commands that are separated by " ; " in one write. Returns the round trips. */
static double time_of(struct connection *c, const char *text)
{
    const uint64_t sent_ns = now_ns();

    for (const char *end; (end = strstr(text, " ; ")) != NULL; text = end + strlen(" ; ")) {
        command(c, "%.*s", (int)(end - text), text);
    }
    (void)ask(c, text);
    return (double)(now_ns() - sent_ns) / (double)RTT_NS;
}

/* GW-5. The gateways take turns, so each finds a key that another one has written. */
static void lone_commands_take_one_round_trip_for_one_key(void **state)
{
    static const struct {
        const char *text;
        double most; /* with intents; a staged commit takes one round trip */
    } cases[] = {
        {"hset small f v", 1.5},
        {"hget paged f1234", 1.5},
        {"hincrby paged f77 1", 1.5},
        {"hdel paged none", 1.5},
        {"pttl paged", 1.5},
        {"multi ; incr n ; expire n 600 ; exec", 1.5},
        {"incr n", 1.5},
        {"expire n 600 nx", 1.5},
        {"eval redis.call('incr',KEYS[1])return(redis.call('pttl',KEYS[1])) 1 n", 1.5},
        {"multi ; sadd set q ; lpush list v ; exec", 3.6},
        {"eval redis.call('hincrby','h1','n',redis.call('pttl','n'))redis.call('incr','h2') 0",
         3.6},
        {"eval redis.call('incr','h2')return{redis.call('incr','n'),redis.call('pttl','n')} 0",
         3.6},
    };
    struct swarm s = trips_swarm(3, RTT_NS);

    (void)state;
    memcpy(s.zones.of_client, (uint8_t[]){0, 1, 2}, 3);
    open_gateways_at(s, 3, 0);
    for (uint32_t i = 0; i < 3 * 8; i++) { /* They measure round trips, and open records. */
        (void)ask(i < 3 ? add_connection(i, NULL) : &w.connections[i % 3], "mset a 1 b 1");
        trips_pass(w.trips, 10 * RTT_NS);
    }
    for (int i = 0; i < 2000; i++) {
        command(w.connections, "hset paged f%d %d", i, i);
    }
    (void)ask(w.connections, "expire paged 600");
    for (size_t i = 0; i < 3 * countof(cases); i++) {
        struct connection *c = &w.connections[(i + 1) % 3];
        double trips;

        trips_pass(w.trips, 100 * RTT_NS);
        trips = time_of(c, cases[i / 3].text);
        printf("%.1f round trips: %s\n", trips, cases[i / 3].text);
        assert_true(trips <= (uses_intents ? cases[i / 3].most : 1.5) && c->refused_n == 0);
    }
    trips_close(w.trips);
}

/* CHK-6. The gateways are far from all replicas. */
static void unchanged_keys_are_read_once(void **state)
{
    struct connection *reader, *writer;

    (void)state;
    open_gateways(2, 0, false);
    reader = add_connection(0, NULL);
    writer = add_connection(1, NULL);
    (void)ask(reader, "mget warm up");
    for (int i = 0; i < 2; i++) {
        (void)ask(writer, "set a 1");
        trips_pass(w.trips, 30 * RTT_NS);
        assert_int_equal(ask(reader, "mget a absent"), 2);
        assert_int_equal(ask(reader, "mget a absent"), 1);
    }
    trips_close(w.trips);
}

static void write_many_keys(struct connection *c)
{
    command(c, "multi");
    for (int i = 0; i < 1500; i++) {
        command(c, "set many%d value", i);
    }
    command(c, "exec");
}

static void get_other_key(struct connection *c)
{
    command(c, "get other");
}

/* TXN-21 */
static void a_large_commit_does_not_hold_up_other_keys(void **state)
{
    struct sum gets;

    (void)state;
    open_gateways(1, 0, false);
    add_connection(0, write_many_keys);
    add_connection(0, get_other_key);
    run_for(100);
    gets = sum_of(get_other_key);
    printf("a get beside a commit of 1,500 keys: up to %.1f round trips\n", gets.longest);
    assert_int_equal(sum_of(write_many_keys).refused_n + gets.refused_n, 0);
    assert_true(gets.longest < 5);
    trips_close(w.trips);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reads_do_not_starve),
        cmocka_unit_test(reads_finish_beside_other_gateways),
        cmocka_unit_test(a_fence_lets_a_reader_finish_while_writers_go_on),
        cmocka_unit_test(shared_keys_commit_together),
        cmocka_unit_test(a_clock_that_is_ahead_starves_no_transaction),
        cmocka_unit_test(lone_commands_take_one_round_trip_for_one_key),
        cmocka_unit_test(unchanged_keys_are_read_once),
        cmocka_unit_test(a_large_commit_does_not_hold_up_other_keys),
    };
    const int failed_n = cmocka_run_group_tests(tests, NULL, NULL);

    uses_intents = true;
    return failed_n + cmocka_run_group_tests(tests, NULL, NULL);
}
