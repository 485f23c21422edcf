// SPDX-License-Identifier: Apache-2.0
/* Expiry under load: what a store holds, and what its writers and scans notice. */
#include "sim/faults/replica_plants.h"
#include "tests/abd/reclaim_world.h"
#include "trusted/wire/batch_wire.h"

static void fill(struct world *w, const char *prefix, uint32_t n, uint64_t ttl_ms)
{
    for (uint32_t i = 0; i < n; i++) {
        assert_int_equal(put(w, key_of(prefix, i), 8, ttl_ms), OK);
    }
}

/* EXP-7, COL-4: also beside more lasting keys than a slow walk gets through. */
static void test_steady_writes(void **state)
{
    enum { LASTING = 4000, RATE = 2000 };
    struct world *w = OPEN(0, .n = 3);

    (void)state;
    fill(w, "k", LASTING, 3600000);
    for (uint32_t i = 0; i < 4 * RATE; i++) {
        assert_int_equal(put(w, key_of("k", LASTING + i), 8, 1000), OK);
        pass_ns(w, 1000 * MS / RATE);
        assert_true(stats_of(w, 2).keys + stats_of(w, 2).tombstones < LASTING + RATE * 3 / 2);
    }
    assert_int_equal(held(w, "k", LASTING + 3 * RATE + 2, LASTING + 4 * RATE), RATE - 2);
    pass_ns(w, 4000 * MS);
    assert_int_equal(stats_of(w, 1).keys + stats_of(w, 1).tombstones, LASTING);
    assert_int_equal(world_counters(w, 1)->expiry_overdue, 0);
    world_close(w);
}

/* EXP-7: keys that are too long-lived for the wheel end together, behind many that stay. */
static uint64_t left_of_a_burst(uint64_t plant)
{
    struct world *w = OPEN(plant, 0);
    uint64_t left;

    fill(w, "a", 8000, 0);
    fill(w, "z", 3000, 20000);
    pass_ns(w, 19990 * MS);
    assert_int_equal(stats_of(w, 0).keys, 11000);
    pass_ns(w, 200 * MS);
    left = stats_of(w, 0).keys - 8000;
    world_close(w);
    return left;
}

static void test_the_pace_follows_the_backlog(void **state)
{
    (void)state;
    assert_int_equal(left_of_a_burst(0), 0);
    assert_int_not_equal(left_of_a_burst(ABD_PLANT_FIXED_PACE), 0);
}

static void test_overdue_keys_are_counted(void **state)
{
    struct world *w = OPEN(0, 0);

    (void)state;
    fill(w, "short", 300, 1000);
    fill(w, "long", 500, 6000);
    fill(w, "lasting", 100, 600000);
    world_up(w, 0, 1, false);
    world_up(w, 0, 2, false);
    for (int i = 0; i < 100; i++) {
        world_tick(w, 0, 100 * MS);
    }
    assert_int_equal(world_counters(w, 0)->expiry_overdue, 800);
    world_up(w, 0, 1, true);
    world_up(w, 0, 2, true);
    pass_ns(w, 3000 * MS);
    assert_int_equal(world_counters(w, 0)->expiry_overdue, 0);
    assert_int_equal(stats_of(w, 0).keys, 100);
    world_close(w);
}

/* EXP-9 */
static void test_writers_wait_for_memory(void **state)
{
    (void)state;
    for (int is_broken = 0; is_broken < 2; is_broken++) {
        struct world *w = OPEN(is_broken ? ABD_PLANT_NO_THROTTLE : 0, .arena_bytes = 2 << 20);
        enum err err = OK;

        for (uint32_t i = 0; i < 600 && err == OK; i++) {
            err = put(w, key_of("k", i), 10000, 1000);
        }
        assert_int_equal(err, is_broken ? ERR_HOST_MEMORY : OK);
        world_close(w);
    }
}

/* Delivers everything but the batches of expiry. */
static enum err run_beside_stuck_batches(struct world *w, struct client_request r)
{
    (void)world_request(w, 0, &r);
    for (uint32_t i = 0; i < w->calls_n; i++) {
        if (w->calls[i].live && w->calls[i].call.ask.kind != PEER_REAP) {
            struct peer_answer m;

            world_ask(w, &w->calls[i], &m);
            world_answer(w, &w->calls[i], &m);
        }
    }
    return take_status(w);
}

/* EXP-9 */
static void test_writers_wait_while_expiry_is_behind(void **state)
{
    struct world *w = OPEN(0, 0);
    struct client_request r = put_of(key_of("new", 0), 8, 1000);
    uint32_t taken = 0;

    (void)state;
    fill(w, "k", 6000, 100);
    for (int ms = 0; ms < 600; ms++) {
        world_tick(w, 0, MS);
    }
    r.timeout_ms = 1000;
    while (run_beside_stuck_batches(w, r) == OK) {
        assert_true(++taken < 1000);
    }
    assert_int_equal(run_beside_stuck_batches(w, r), ERR_BUSY);
    r.timeout_ms = 200;
    assert_int_equal(run_beside_stuck_batches(w, r), OK);
    r = put_of(key_of("plain", 0), 8, 0);
    r.timeout_ms = 1000;
    assert_int_equal(run_beside_stuck_batches(w, r), OK);
    pass_ns(w, 10 * MS);
    assert_int_equal(run(w, 0, put_of(key_of("new", 1), 8, 1000)), OK);
    world_close(w);
}

/* EXP-8 */
static void test_a_scan_deletes_a_page_at_once(void **state)
{
    const struct scan_ask ask = {.keys_max = 256, .bytes_max = BATCH_BYTES};
    struct world *w = OPEN(0, 0);
    uint8_t b[SCAN_ASK_MAX];
    struct scan_page page;

    (void)state;
    fill(w, "k", 200, 10000);
    fill(w, "z", 1, 0);
    w->now_ns += 10001 * MS;
    (void)world_batch(
        w, 0, CLIENT_SCAN,
        (struct bytes){b, scan_ask_encode(&ask, false, (struct mbytes){b, sizeof(b)})});
    for (int calls = 0; !w->replies[0].have; calls++) {
        assert_true(calls < 5 && (world_exchange(w, 0, 1) || world_exchange(w, 0, 2)));
    }
    assert_int_equal(scan_page_decode((struct bytes){w->replies[0].value, w->replies[0].value_len},
                                      false, &page),
                     OK);
    assert_int_equal(page.list.n, 1);
    world_settle(w);
    for (uint8_t i = 0; i < 3; i++) {
        assert_int_equal(stats_of(w, i).keys, 1);
    }
    world_close(w);
}

/* EXP-8, with one replica, three and five. */
static void test_a_fast_clock_ends_no_batch(void **state)
{
    (void)state;
    for (uint8_t n = 1; n <= 5; n += 2) {
        for (int is_broken = 0; is_broken < (n == 1 ? 1 : 2); is_broken++) {
            struct world *w = OPEN(is_broken ? ABD_PLANT_REAP_UNJUDGED : 0, .n = n);

            fill(w, "k", 400, 4000);
            w->nodes[0].ahead_ns += n == 1 ? 0 : 9000 * MS;
            pass_ns(w, 3990 * MS);
            assert_int_equal(held(w, "k", 0, 400), is_broken ? 0 : 400);
            assert_true(is_broken || world_counters(w, 0)->rmw_records == 0);
            pass_ns(w, 2200 * MS);
            assert_int_equal(held(w, "k", 0, 400), 0);
            world_close(w);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_steady_writes),
        cmocka_unit_test(test_the_pace_follows_the_backlog),
        cmocka_unit_test(test_overdue_keys_are_counted),
        cmocka_unit_test(test_writers_wait_for_memory),
        cmocka_unit_test(test_writers_wait_while_expiry_is_behind),
        cmocka_unit_test(test_a_scan_deletes_a_page_at_once),
        cmocka_unit_test(test_a_fast_clock_ends_no_batch),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
