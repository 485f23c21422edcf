// SPDX-License-Identifier: Apache-2.0
/* Many connections write the same keys through one gateway, in virtual time (STG-60, STG-61,
 * GW-39). It prints its figures. */
#include "sim/faults/aims.h"
#include "sim/reach/points.h"
#include "tests/sim/chains/chain_world.h"

#include <stdcountof.h>
#include <stdlib.h>

enum { CROWD = 16, PROMPT_TRIPS = 10 };

static const struct shape SHAPES[] = {
    {.nodes_n = 3}, {3, .is_durable = true},  {3, .is_durable = true, .has_workers = true},
    {.nodes_n = 5}, {5, .has_workers = true}, {5, .is_durable = true, .has_workers = true},
};

static const struct shape *const SHAPES_END = SHAPES + countof(SHAPES);

static void print_shape(const struct shape *s)
{
    printf("%u replicas%s%s:", s->nodes_n, s->is_durable ? ", durable" : "",
           s->has_workers ? ", workers" : "");
}

/* ---- the crowd ---- */

static bool is_crowd_running;

static void send_next(struct connection *c)
{
    c->write(c);
    c->sent_ns = now_ns();
    proxy_send(c->gateway, c->session);
}

/* Each connection with a `write` sends again soon after its replies. Real clients are not equally
 * fast, so those that have shared a batch part again. */
static void drive_crowd(struct run *r, struct proxy *gateway)
{
    bool has_sent = false;

    for (struct connection *c = w.connections; c < w.connections + w.connections_n; c++) {
        if (c->write != NULL && c->gateway == gateway) {
            take_replies(c);
            if (c->owed_n == 0 && is_crowd_running && (!has_sent || prng_chance(&r->work, 1, 2))) {
                send_next(c);
                has_sent = true;
            }
        }
    }
}

static void open_for_crowd(struct shape shape)
{
    shape.after_turn = drive_crowd;
    open_cluster(shape);
}

/* Returns once the crowd has a chain, if it gets one. */
static void start_crowd(void (*write)(struct connection *c))
{
    is_crowd_running = true;
    for (int i = 0; i < CROWD; i++) {
        send_next(add_connection(WRITER, write));
    }
    for (int i = 0; i < 200 && batches_linked() <= 50; i++) {
        trips_pass(w.trips, RTT_NS);
    }
}

static struct sum stop_crowd(void (*write)(struct connection *c))
{
    is_crowd_running = false;
    for (struct connection *c = w.connections; c < w.connections + w.connections_n; c++) {
        while (c->write != NULL && c->owed_n > 0) {
            trips_step(w.trips);
            take_replies(c);
        }
    }
    return sum_of(write);
}

static void incr(struct connection *c)
{
    command(c, "incr counter");
}

static void hset(struct connection *c)
{
    command(c, "hset hash field%u %u", w.numbers % 500, w.numbers);
    w.numbers++;
}

static void transfer(struct connection *c)
{
    command(c, "multi");
    command(c, "decr from");
    command(c, "incr to");
    command(c, "exec");
}

static uint64_t commits_linked(void)
{
    const struct replicas *c = replicas_of(run());
    const struct end *e = &c->ends[c->runs[HOME]];
    uint64_t n = 0;

    for (uint32_t shard = 0; shard < e->threads; shard++) {
        struct replica_report report;

        replica_report(shards_at(e, shard), &report);
        n += report.abd.commits_linked;
    }
    return n;
}

static uint32_t number_at(const char *key)
{
    char text[64];

    (void)snprintf(text, sizeof(text), "incrby %s 0", key);
    return (uint32_t)strtol(call(add_connection(RIVAL, NULL), text) + 1, NULL, 10);
}

/* ---- rates ---- */

/* Each client thinks for up to three round trips between its requests. */
static void run_thinkers(uint64_t due_ns[static CROWD], uint32_t trips)
{
    for (const uint64_t until_ns = now_ns() + trips * RTT_NS; now_ns() < until_ns;) {
        for (int i = 0; i < CROWD; i++) {
            struct connection *c = &w.connections[i];

            if (c->owed_n != 0) {
                take_replies(c);
                due_ns[i] = now_ns() + prng_below(&run()->work, 3 * RTT_NS);
            } else if (due_ns[i] <= now_ns()) {
                send_next(c);
            }
        }
        trips_pass(w.trips, RTT_NS / 50);
    }
}

/* The mean time of a request, in round trips. */
static double measure(struct shape shape, void (*write)(struct connection *c))
{
    enum { TRIPS = 200 };
    const double mean_think_trips = 1.5;
    uint64_t due_ns[CROWD] = {0};
    uint32_t done_n;

    open_cluster(shape);
    for (int i = 0; i < CROWD; i++) {
        (void)add_connection(WRITER, write);
    }
    run_thinkers(due_ns, TRIPS / 4);
    done_n = sum_of(write).done_n;
    run_thinkers(due_ns, TRIPS);
    done_n = sum_of(write).done_n - done_n;
    assert_int_equal(stop_crowd(write).refused_n, 0);
    if (shape.gateway_bug == 0) {
        assert_true(commits_linked() > TRIPS && commits_linked() > batches_linked() * 9 / 10);
    }
    if (write != hset) {
        assert_int_equal(number_at(write == incr ? "counter" : "to"), sum_of(write).done_n);
    }
    trips_close(w.trips);
    return (double)CROWD * (double)TRIPS / done_n - mean_think_trips;
}

static void expect_gain(struct shape shape)
{
    static void (*const loads[])(struct connection *c) = {incr, hset, transfer};
    const double commit_trips = shape.nodes_n == 3 ? 1 : 2; /* Each replica has its own zone. */
    struct shape unchained = shape;

    unchained.gateway_bug = GATEWAY_PLANT_NO_CHAINS;
    print_shape(&shape);
    for (size_t i = 0; i < countof(loads); i++) {
        double with, without;

        if (loads[i] == incr && shape.nodes_n == 3 && !shape.is_durable) {
            continue; /* These are requests of the store, and no commits (STG-19). */
        }
        with = measure(shape, loads[i]);
        without = measure(unchained, loads[i]);
        printf(" %.2f (%.2f)", with, without);
        assert_true(with < 1.2 * commit_trips && without > 1.25 * with);
    }
    printf("\n");
}

/* Without chains a request waits for the commit before its own. */
static void a_request_at_a_busy_key_takes_one_commit(void **state)
{
    (void)state;
    for (const struct shape *s = SHAPES; s < SHAPES_END; s++) {
        expect_gain(*s);
    }
}

/* ---- other writers (STG-61) ---- */

static enum trips_op native_op;

/* These are the keys that trips_load uses. */
static void write_native_keys(struct connection *c)
{
    command(c, "multi");
    for (uint8_t i = 0; i < 2; i++) {
        const uint8_t key[] = {(uint8_t)"kkct"[native_op], 0, 0, i};
        const struct bytes words[] = {word_of(native_op == TRIPS_INCR ? "incrby" : "append"),
                                      {key, sizeof(key)},
                                      word_of("1")};

        proxy_command(c->gateway, words, 3);
        c->owed_n++;
    }
    command(c, "exec");
}

/* In round trips. */
static uint64_t time_native(struct shape shape, enum trips_op op)
{
    struct trips_result result;

    native_op = op;
    open_for_crowd(shape);
    start_crowd(write_native_keys);
    assert_true(batches_linked() > 50 || shape.gateway_bug != 0);
    result = trips_load(w.trips, (struct trips_load){op, .ops_n = 1, .keys_n = 2});
    assert_int_equal(result.failed_n + stop_crowd(write_native_keys).refused_n, 0);
    trips_close(w.trips);
    printf(" %" PRIu64, result.most_ns / RTT_NS);
    return result.most_ns / RTT_NS;
}

/* A transaction needs several attempts at a busy key, with or without chains. */
static void native_clients_get_through_a_chain(void **state)
{
    (void)state;
    for (const struct shape *s = SHAPES; s < SHAPES_END; s++) {
        struct shape unchained = *s;
        uint64_t usual;

        unchained.gateway_bug = GATEWAY_PLANT_NO_CHAINS;
        print_shape(s);
        assert_true(time_native(*s, TRIPS_GET) < PROMPT_TRIPS);
        assert_true(time_native(*s, TRIPS_PUT) < PROMPT_TRIPS);
        assert_true(time_native(*s, TRIPS_INCR) < PROMPT_TRIPS);
        usual = time_native(unchained, TRIPS_TRANSFER);
        assert_true(time_native(*s, TRIPS_TRANSFER) < usual + PROMPT_TRIPS);
        printf("\n");
    }
}

/* The longest time of a few such commands at a gateway that does not forward. */
static uint64_t time_rival(struct shape shape, const char *text)
{
    enum { TRIES = 3 };
    struct connection *rival;
    uint64_t longest = 0;

    open_for_crowd(shape);
    rival = add_connection(RIVAL, NULL);
    start_crowd(transfer);
    assert_true(batches_linked() > 50);
    for (int i = 0; i < TRIES; i++) {
        longest = greater(longest, ask(rival, text));
        trips_pass(w.trips, 30 * RTT_NS);
    }
    assert_int_equal(stop_crowd(transfer).refused_n + rival->refused_n, 0);
    trips_close(w.trips);
    printf(" %" PRIu64, longest);
    return longest;
}

static void another_gateway_gets_through_a_chain(void **state)
{
    (void)state;
    for (const struct shape *s = SHAPES; s < SHAPES_END; s++) {
        struct shape planted = *s;

        planted.replica_bug = ABD_PLANT_CHAIN_STARVES;
        print_shape(s);
        assert_true(time_rival(*s, "get to") < PROMPT_TRIPS);
        assert_true(time_rival(*s, "set to 0") < PROMPT_TRIPS);
        (void)time_rival(*s, "mset from 0 to 0"); /* It may need intents, but must succeed. */
        assert_true(time_rival(planted, "set to 0") > UINT64_C(5) * PROMPT_TRIPS);
        printf("\n");
    }
}

/* ---- commands in a chain ---- */

static void push_and_pop(struct connection *c)
{
    command(c, c->done_n % 2 == 0 ? "rpush queue x" : "lpop queue");
}

/* A key that is watched changes in a link that is not decided yet, or has changed in one. */
static void exec_sees_the_writes_of_its_chain(void **state)
{
    enum { TRIES = 40 };

    (void)state;
    for (const struct shape *s = SHAPES; s < SHAPES_END; s++) {
        struct connection *watcher, *writer;
        uint64_t before;

        open_for_crowd(*s);
        watcher = add_connection(WRITER, NULL);
        writer = add_connection(WRITER, NULL);
        (void)call(writer, "set watched 0");
        start_crowd(transfer);
        before = batches_linked();
        for (uint32_t i = 0; i < TRIES; i++) {
            const bool is_changed = i % 2 == 0;

            (void)call(watcher, "watch watched");
            say(writer, is_changed ? "multi; incr to; incr watched; exec" : "incr to");
            trips_pass(w.trips, i * RTT_NS / TRIES + RTT_NS / 100);
            say(watcher, "multi; incr to; incr executed; exec");
            assert_int_equal(strcmp(hear(watcher), "*-1") == 0, is_changed);
            (void)hear(writer);
        }
        assert_true(batches_linked() > before + UINT64_C(2) * TRIES);
        assert_int_equal(stop_crowd(transfer).refused_n, 0);
        assert_int_equal(number_at("executed"), TRIES / 2);
        assert_int_equal(number_at("to"), sum_of(transfer).done_n + TRIES + TRIES / 2);
        trips_close(w.trips);
    }
}

/* The usual limiter of rates. */
static void count_in_window(struct connection *c)
{
    command(c, "multi");
    command(c, "incr window");
    command(c, "pexpire window 100 nx");
    command(c, "exec");
}

/* Links keep the time to live of the first write, so the key expires in the middle of a chain. */
static void a_key_expires_although_a_chain_holds_it(void **state)
{
    enum { WINDOW_TRIPS = 100 };

    (void)state;
    for (const struct shape *s = SHAPES; s < SHAPES_END; s++) {
        struct connection *reader;
        uint64_t began_ns = 0;
        long before = 0;

        open_for_crowd(*s);
        reader = add_connection(WRITER, NULL);
        start_crowd(count_in_window);
        print_shape(s);
        for (int windows_n = 0; windows_n < 3;) {
            const long n = strtol(call(reader, "incr window") + 1, NULL, 10);
            const uint64_t trips = (now_ns() - began_ns) / RTT_NS;

            if (began_ns != 0) {
                assert_true(trips < WINDOW_TRIPS + 3 * PROMPT_TRIPS);
                assert_true(n > before || trips > WINDOW_TRIPS - PROMPT_TRIPS);
            }
            if (n <= before) {
                printf(" %ld", before);
                began_ns = now_ns();
                windows_n++;
            }
            before = n;
        }
        printf(" requests in a window, %" PRIu64 " links\n", commits_linked());
        assert_true(commits_linked() > UINT64_C(3) * WINDOW_TRIPS);
        assert_int_equal(stop_crowd(count_in_window).refused_n, 0);
        trips_close(w.trips);
    }
}

/* The key is deleted and made again within a chain. */
static void a_queue_that_keeps_running_empty_loses_nothing(void **state)
{
    (void)state;
    for (const struct shape *s = SHAPES; s < SHAPES_END; s++) {
        uint32_t left_n = 0;
        char expected[16];

        open_for_crowd(*s);
        start_crowd(push_and_pop);
        trips_pass(w.trips, 200 * RTT_NS);
        assert_int_equal(stop_crowd(push_and_pop).refused_n, 0);
        assert_true(commits_linked() > 200);
        for (int i = 0; i < CROWD; i++) {
            left_n += w.connections[i].done_n % 2;
        }
        (void)snprintf(expected, sizeof(expected), ":%u", left_n);
        assert_string_equal(call(add_connection(RIVAL, NULL), "llen queue"), expected);
        trips_close(w.trips);
    }
}

/* ---- a full store ---- */

static void push_long(struct connection *c)
{
    command(c, "rpush list %0450u", w.numbers++);
}

static void a_chain_that_fills_the_store_keeps_what_it_has_answered(void **state)
{
    (void)state;
    for (const struct shape *s = SHAPES; s < SHAPES_END; s++) {
        struct shape small = *s;
        struct connection *rival;
        char expected[16];
        struct sum sum;

        small.arena_bytes = (size_t)(s->has_workers ? WORKERS : 1) << 21;
        open_for_crowd(small);
        rival = add_connection(RIVAL, NULL);
        start_crowd(push_long);
        while (sum_of(push_long).refused_n < 4 * CROWD) {
            trips_step(w.trips);
        }
        sum = stop_crowd(push_long);
        print_shape(s);
        printf(" %u pushed, %u refused, %" PRIu64 " links\n", sum.done_n - sum.refused_n,
               sum.refused_n, commits_linked());
        assert_true(commits_linked() > 100);
        (void)snprintf(expected, sizeof(expected), ":%u", sum.done_n - sum.refused_n);
        assert_string_equal(call(rival, "llen list"), expected);
        assert_string_equal(call(rival, "del list"), ":1");
        trips_close(w.trips);
    }
}

/* ---- the fault profiles ---- */

static void the_aims_for_chains_make_many_links(void **state)
{
    enum { SEEDS = 32 };
    static const char *const names[] = {"chains", "chain-doubts", "chain-power", "chain-races"};

    (void)state;
    for (size_t i = 0; i < countof(names); i++) {
        struct run_spec spec = {aim_find(names[i]), .level = LEVEL_REPLICA, .ops_n = 150};
        uint32_t links_n = 0;

        for (spec.seed = 1; spec.seed <= SEEDS; spec.seed++) {
            struct run_result result;

            run_once(&spec, &result);
            assert_int_equal(result.verdict, VERDICT_HELD);
            links_n += reach_counts()->times[point_index("staged commit in a chain")];
        }
        printf("%s: %u links\n", names[i], links_n);
        assert_true(links_n >= 5 * SEEDS);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_request_at_a_busy_key_takes_one_commit),
        cmocka_unit_test(native_clients_get_through_a_chain),
        cmocka_unit_test(another_gateway_gets_through_a_chain),
        cmocka_unit_test(exec_sees_the_writes_of_its_chain),
        cmocka_unit_test(a_key_expires_although_a_chain_holds_it),
        cmocka_unit_test(a_queue_that_keeps_running_empty_loses_nothing),
        cmocka_unit_test(a_chain_that_fills_the_store_keeps_what_it_has_answered),
        cmocka_unit_test(the_aims_for_chains_make_many_links),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
