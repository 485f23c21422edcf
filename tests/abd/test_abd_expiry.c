// SPDX-License-Identifier: Apache-2.0
/* Conditions (CLI-40) and keys that expire, on replicas whose clocks the test sets one by one. */
#include "sim/faults/replica_plants.h"
#include "tests/abd/abd_world.h"
#include "tests/copy/pages.h"
#include "trusted/wire/batch_wire.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

static const uint64_t MS = 1000000;

enum { ALL = 0xff };

static struct bytes text(const char *s)
{
    return (struct bytes){(const uint8_t *)s, strlen(s)};
}

static struct world *open_with(struct world_options o)
{
    struct world *w;

    w = world_open(&o);
    w->now_ns = MS;
    return w;
}

#define OPEN(...) open_with((struct world_options){__VA_ARGS__})

/* So much time passes on the clocks of `nodes`, and all messages are delivered. */
static void pass(struct world *w, unsigned nodes, uint64_t ms)
{
    for (uint8_t i = 0; i < w->n; i++) {
        w->nodes[i].ahead_ns += (nodes >> i & 1) * ms * MS;
    }
    for (int round = 0; round < 4; round++) {
        for (uint8_t i = 0; i < w->n; i++) {
            world_tick(w, i, 0);
            world_settle(w);
        }
    }
}

static const struct world_reply *run(struct world *w, uint8_t node, struct client_request r)
{
    uint32_t user;

    r.timeout_ms = 1000;
    r.op = r.rmw != 0 ? CLIENT_RMW : r.op;
    r.key = r.key.n == 0 && !client_op_is_batch(r.op) ? text("k") : r.key;
    assert_true(client_request_is_legal(&r));
    user = world_request(w, node, &r);
    pass(w, ALL, 0);
    assert_true(w->replies[user].have);
    return &w->replies[user];
}

#define RUN(w, node, ...) run(w, node, (struct client_request){__VA_ARGS__})
#define GET(w, node) RUN(w, node, .op = CLIENT_GET)
#define TTL(w, node) RUN(w, node, .op = CLIENT_GET, .terms.flags = CLIENT_RETURN_TTL)->ttl_ms

static bool is(const struct world_reply *r, enum err status, const char *value)
{
    return r->status == status && bytes_equal((struct bytes){r->value, r->value_len}, text(value));
}

static void put(struct world *w, const char *key, const char *value, uint64_t ttl_ms)
{
    assert_true(is(
        RUN(w, 0, .op = CLIENT_PUT, .key = text(key), .value = text(value), .terms.ttl_ms = ttl_ms),
        OK, ""));
}

static const struct world_reply *set_if_version(struct world *w, struct tag version)
{
    uint8_t b[TAG_WIRE_LEN + 1] = {[TAG_WIRE_LEN] = 'v'};

    put_tag(&(struct writer){.to = {b, sizeof(b)}}, version);
    return RUN(w, 1, .rmw = CLIENT_RMW_SET, .value = {b, sizeof(b)}, .expect_len = TAG_WIRE_LEN,
               .terms.when = CLIENT_IF_VERSION);
}

static void test_conditions(void **state)
{
    struct world *w = OPEN(.n = 3, .value_max = 2); /* Neither a version nor a head counts. */
    struct tag first;

    (void)state;
    assert_true(
        is(RUN(w, 0, .rmw = CLIENT_RMW_SET, .terms.when = CLIENT_IF_PRESENT), ERR_NOT_FOUND, ""));
    assert_true(is(RUN(w, 0, .rmw = CLIENT_RMW_EXPIRE, .terms.ttl_ms = 5), ERR_NOT_FOUND, ""));
    first = set_if_version(w, (struct tag){0})->tag;
    assert_true(is(set_if_version(w, (struct tag){0}), ERR_MISMATCH, "v"));
    assert_true(is(set_if_version(w, first), OK, ""));
    assert_true(is(set_if_version(w, first), ERR_MISMATCH, "v"));
    put(w, "k", "ab", 100);
    assert_true(
        is(RUN(w, 2, .rmw = CLIENT_RMW_SET, .terms.when = CLIENT_IF_ABSENT), ERR_MISMATCH, "ab"));
    assert_true(is(RUN(w, 2, .rmw = CLIENT_RMW_DELETE, .value = text("a"), .expect_len = 1,
                       .terms.when = CLIENT_IF_VALUE),
                   ERR_MISMATCH, "ab"));
    assert_true(
        is(RUN(w, 2, .rmw = CLIENT_RMW_DELETE, .terms.flags = CLIENT_RETURN_OLD), OK, "ab"));
    assert_true(is(RUN(w, 2, .rmw = CLIENT_RMW_DELETE), ERR_NOT_FOUND, ""));
    assert_true(is(set_if_version(w, first), ERR_NOT_FOUND, ""));
    world_close(w);
}

static void test_gone_at_its_time(void **state)
{
    (void)state;
    for (uint8_t n = 1; n <= 5; n++) {
        struct world *w = OPEN(.n = n);

        put(w, "k", "v", 500);
        pass(w, ALL, 499);
        assert_true(is(GET(w, n - 1), OK, "v"));
        assert_int_equal(TTL(w, 0), 1);
        pass(w, ALL, 1);
        assert_true(is(GET(w, n - 1), ERR_NOT_FOUND, ""));
        assert_true(world_holds(w, 0, "k", NULL)); /* EXP-3 */
        put(w, "k", "", TTL_MS_MAX);
        pass(w, ALL, 7);
        assert_int_equal(TTL(w, 0), TTL_MS_MAX - 7);
        world_close(w);
    }
}

/* EXP-2 */
static void test_a_fast_clock_ends_nothing(void **state)
{
    struct world *w = OPEN(.n = 3, .reap_ns = ABD_REAP_NS);

    (void)state;
    put(w, "k", "v", 500);
    pass(w, 1, 100000);
    for (uint8_t i = 0; i < 3; i++) {
        assert_true(is(GET(w, i), OK, "v"));
        assert_int_equal(TTL(w, i), 500);
        assert_true(is(RUN(w, i, .rmw = CLIENT_RMW_PUT_NEW), ERR_MISMATCH, "v"));
    }
    assert_true(world_counters(w, 0)->expiry_disputed > 0);
    world_close(w);
}

/* The keys that a scan shows, as "key=value/ttl ...". */
static void assert_scan(struct world *w, bool values, bool ttls, const char *expected)
{
    const struct scan_ask ask = {.values = values, .ttls = ttls, .keys_max = 9, .bytes_max = 999};
    uint8_t b[SCAN_ASK_MAX];
    const struct world_reply *r =
        RUN(w, 0, .op = CLIENT_SCAN,
            .value = {b, scan_ask_encode(&ask, false, (struct mbytes){b, sizeof(b)})});
    char shown[99] = "";
    struct scan_page page;
    struct batch_item m;

    assert_int_equal(scan_page_decode((struct bytes){r->value, r->value_len}, false, &page), OK);
    while (batch_list_next(&page.list, &m)) {
        (void)snprintf(shown + strlen(shown), 30, "%c=%c/%d ", m.key.p[0],
                       m.value.n == 1 ? m.value.p[0] : '-', (int)m.ttl_ms);
    }
    assert_string_equal(shown, expected);
}

/* TXN-9: a validation that did not see the tombstone would conclude that the key never existed. */
static void test_a_scan_of_versions_lists_a_key_that_it_has_expired(void **state)
{
    const struct scan_ask ask = {.versions = true, .keys_max = 9, .bytes_max = 999};
    struct world *w = OPEN(.n = 3);
    const struct world_reply *r;
    uint8_t b[SCAN_ASK_MAX];
    struct scan_page page;
    struct batch_item m;

    (void)state;
    put(w, "k", "v", 500);
    pass(w, 6, 500);
    r = RUN(w, 0, .op = CLIENT_SCAN,
            .value = {b, scan_ask_encode(&ask, false, (struct mbytes){b, sizeof(b)})});
    assert_int_equal(scan_page_decode((struct bytes){r->value, r->value_len}, false, &page), OK);
    assert_true(batch_list_next(&page.list, &m));
    assert_int_equal(m.state, BATCH_TOMBSTONE);
    assert_int_equal(tag_compare(m.tag, GET(w, 0)->tag), 0);
    world_close(w);
}

/* EXP-4: the coordinator's own clock stands still. */
static void test_a_stopped_clock_keeps_nothing(void **state)
{
    static const uint8_t mget[] = {2, 0, 1, 0, 'm', 1, 0, 'y'};
    static const uint8_t got[] = {2, 0, ERR_NOT_FOUND, 0, 0, 0, 0, OK, 1, 0, 0, 0, '2'};
    struct world *w = OPEN(.n = 3);

    (void)state;
    put(w, "k", "v", 500);
    put(w, "m", "v", 500);
    put(w, "n", "41", 500);
    put(w, "s", "v", 500);
    put(w, "y", "2", 900);
    put(w, "z", "3", 0);
    pass(w, 6, 500);
    assert_true(is(GET(w, 0), ERR_NOT_FOUND, ""));
    assert_true(is(RUN(w, 0, .rmw = CLIENT_RMW_INCR, .key = text("n"), .delta = 1), OK, "1"));
    assert_memory_equal(RUN(w, 0, .op = CLIENT_MGET, .value = {mget, sizeof(mget)})->value, got,
                        sizeof(got));
    assert_scan(w, false, false, "n=-/0 y=-/0 z=-/0 ");
    assert_scan(w, true, true, "n=1/0 y=2/400 z=3/0 ");
    world_close(w);
}

static void test_a_silent_third_is_not_waited_for(void **state)
{
    struct world *w = OPEN(.n = 3);
    uint32_t user;

    (void)state;
    put(w, "k", "1", 500);
    pass(w, 1, 600);
    user = world_rmw(w, 0, CLIENT_RMW_INCR, "k", NULL, "1");
    assert_true(world_exchange(w, 0, 1));
    assert_int_equal(world_call(w, 0, 2)->call.ask.kind, PEER_LEASE);
    world_tick(w, 0, 50 * MS);
    assert_int_equal(w->calls[w->calls_n - 1].call.ask.kind, PEER_PREPARE);
    world_settle(w);
    assert_true(world_is(w, user, OK, "2"));
    world_close(w);
}

/* EXP-2: another coordinator deletes the key between our read and our question. */
static void test_two_readers_of_an_expired_key(void **state)
{
    struct world *w = OPEN(.n = 3);
    uint32_t slow, fast;

    (void)state;
    put(w, "k", "v", 500);
    pass(w, 6, 600);
    slow = world_rmw(w, 0, CLIENT_RMW_CAS, "k", "other", "new");
    assert_true(world_exchange(w, 0, 1) || world_exchange(w, 0, 2));
    fast = world_get(w, 1, "k", 1000);
    while (world_exchange(w, 1, 2) || world_exchange(w, 1, 0)) {
    }
    world_settle(w);
    assert_true(world_is(w, fast, ERR_NOT_FOUND, NULL) && world_is(w, slow, ERR_NOT_FOUND, NULL));
    world_close(w);
}

static void test_looks(void **state)
{
    struct world *w = OPEN(.n = 3);
    struct look_item item;
    uint8_t room[99];
    uint32_t len;

    (void)state;
    put(w, "k", "value", 500);
    for (int i = 0; i < 4; i++) {
        const struct bytes key = text("k");
        struct store_burst burst;

        store_burst_begin(w->nodes[1].store, &burst, &key, 1, i % 2 == 0);
        abd_set_time(w->nodes[1].abd, (i < 2 ? 500 : 501) * MS);
        abd_show(w->nodes[1].abd, &burst, 0, (struct mbytes){room, sizeof(room)}, &item, &len);
        assert_int_equal(item.state, i < 2 ? LOOK_LIVE : LOOK_ASK);
        assert_true(bytes_equal((struct bytes){room, len}, text(i == 0 ? "value" : "")));
    }
    world_close(w);
}

/* EXP-5 */
static void test_which_writes_keep_a_lease(void **state)
{
    struct world *w = OPEN(.n = 3);

    (void)state;
    for (uint8_t i = 0; i < 30; i++) { /* a rate limiter with windows of 100 ms */
        const struct world_reply *r =
            RUN(w, i % 3, .rmw = CLIENT_RMW_INCR, .delta = 1,
                .terms = {.ttl_ms = 100, .flags = CLIENT_TTL_IF_NEW | CLIENT_RETURN_TTL});

        assert_int_equal(strtol((char *)r->value, NULL, 10), i % 10 + 1);
        assert_int_equal(r->ttl_ms, 100 - i % 10 * 10);
        pass(w, ALL, 10);
    }
    put(w, "k", "a", 100);
    pass(w, ALL, 10);
    assert_true(is(RUN(w, 1, .rmw = CLIENT_RMW_APPEND, .value = text("b")), OK, "2"));
    assert_true(is(RUN(w, 2, .rmw = CLIENT_RMW_SET, .value = text("c"),
                       .terms.flags = CLIENT_KEEP_TTL | CLIENT_RETURN_OLD),
                   OK, "ab"));
    assert_int_equal(TTL(w, 0), 90);
    assert_true(is(RUN(w, 1, .rmw = CLIENT_RMW_EXPIRE, .terms.ttl_ms = 100), OK, ""));
    assert_int_equal(TTL(w, 0), 100);
    assert_true(is(RUN(w, 1, .rmw = CLIENT_RMW_EXPIRE), OK, ""));
    pass(w, ALL, 1000);
    assert_true(is(GET(w, 0), OK, "c"));
    put(w, "k", "a", 100);
    assert_true(is(RUN(w, 1, .rmw = CLIENT_RMW_GET_SET), OK, "a"));
    assert_int_equal(TTL(w, 0), 0);
    world_close(w);
}

/* EXP-7 */
static void test_keys_that_nobody_reads(void **state)
{
    struct world *w = OPEN(.n = 3, .reap_ns = ABD_REAP_NS);
    struct store_stats stats;
    char key[16];

    (void)state;
    for (int i = 0; i < 600; i++) {
        (void)snprintf(key, sizeof(key), "%d", i);
        put(w, key, "v", i % 2 == 0 ? 200 : 0);
    }
    for (int i = 0; i < 500; i++) {
        pass(w, 6, 10);
    }
    store_stats(w->nodes[0].store, &stats);
    assert_int_equal(stats.keys, 300);
    assert_int_equal(world_counters(w, 1)->expired + world_counters(w, 2)->expired, 300);
    assert_int_equal(abd_deadline(w->nodes[1].abd), UINT64_MAX);
    world_close(w);
}

/* EXP-1: a repair brings the bytes of a replica whose clock shows an earlier time. */
static void test_anti_entropy_leaves_stopwatches_alone(void **state)
{
    struct world *w = OPEN(.n = 3, .sync_ns = MS);

    (void)state;
    pass(w, 6, 100000);
    put(w, "k", "v", 500);
    world_damage(w, 1);
    world_damage(w, 2);
    for (int i = 0; i < 9; i++) {
        pass(w, ALL, 1);
    }
    assert_int_equal(world_counters(w, 1)->repairs + world_counters(w, 2)->repairs, 2);
    assert_int_equal(world_counters(w, 0)->divergences, 0);
    assert_in_range(TTL(w, 1), 491, 500);
    world_close(w);
}

/* Copies from `sources` of three voters into a world of one, and returns the time left there. */
static uint64_t left_after_copy(struct world *w, unsigned sources, const char *value)
{
    struct world *to = OPEN(.n = 1);
    const struct copy_member own = copy_member_of(to, 0);
    struct copy_budget budget = {0};
    uint64_t left_ms;
    struct copy c;
    struct page p;

    pass(to, ALL, 77777);
    copy_begin(&c, &own, &budget, 7, 3);
    for (uint8_t peer = 0; peer < 3; peer++) {
        copy_peer(&c, peer, peer, (sources >> peer & 1) != 0);
    }
    while (copy_next(&c, 0, &p.question)) {
        assert_int_equal(page_make(w, &p), OK);
        page_take(w, &c, 0, &p);
    }
    assert_in_range(c.bytes, 0, strlen(value) + VALUE_HEAD_LEN); /* The value came once. */
    copy_end(&c);
    assert_true(is(GET(to, 0), OK, value));
    left_ms = TTL(to, 0);
    world_close(to);
    return left_ms;
}

/* EXP-6, with a value of three sealed chunks. */
static void test_a_copy_takes_the_time_of_a_majority(void **state)
{
    struct world *w = OPEN(.n = 3);
    static char value[40000];

    (void)state;
    memset(value, 'v', sizeof(value) - 1);
    put(w, "k", value, 500);
    pass(w, ALL, 200);
    pass(w, 2, 9999);
    assert_int_equal(left_after_copy(w, 3, value), 300);
    assert_int_equal(left_after_copy(w, 6, value), 300);
    assert_int_equal(left_after_copy(w, 2, value), 500);
    world_close(w);
}

static uint64_t own_time_left(struct world *w, uint8_t node)
{
    return abd_show_time_left(w->nodes[node].abd, text("k"));
}

/* The last node gets a value 5 s after the others. Before it can compare its timer, the clocks of
 * the nodes in `fast` gain 20 s. Returns what its timer has left 3 s later. */
static uint64_t left_after_catching_up(uint8_t n, unsigned fast, uint64_t plant)
{
    struct world *w = OPEN(.n = n, .sync_ns = 20 * MS);
    const uint8_t late = n - 1;
    uint64_t left_ms;

    abd_plant(w->nodes[late].abd, plant);
    for (uint8_t i = 0; i < late; i++) {
        world_up(w, i, late, false);
        world_up(w, late, i, false);
    }
    put(w, "k", "v", 60000);
    pass(w, ALL, 5000);
    for (uint8_t i = 0; i < late; i++) {
        world_up(w, i, late, true);
        world_up(w, late, i, true);
    }
    assert_true(is(GET(w, late), OK, "v"));
    assert_int_equal(own_time_left(w, late), 60000);
    pass(w, fast, 20000);
    for (int i = 0; i < 30; i++) {
        pass(w, ALL, 100);
    }
    left_ms = own_time_left(w, late);
    world_close(w);
    return left_ms;
}

static void test_a_late_timer_takes_the_time_of_a_majority(void **state) /* EXP-14 */
{
    (void)state;
    assert_int_equal(left_after_catching_up(3, 0, 0), 52000);
    assert_int_equal(left_after_catching_up(3, 1, 0), 52000);
    assert_int_equal(left_after_catching_up(3, 2, 0), 52000);
    assert_int_equal(left_after_catching_up(5, 3, 0), 52000);
    assert_int_equal(left_after_catching_up(5, 12, 0), 52000);
    assert_int_equal(left_after_catching_up(3, 0, ABD_PLANT_LATE_TIMER_STAYS), 57000);
    assert_int_equal(lesser(left_after_catching_up(3, 1, ABD_PLANT_LATE_TIMER_ONE_WITNESS),
                            left_after_catching_up(3, 2, ABD_PLANT_LATE_TIMER_ONE_WITNESS)),
                     32000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_conditions),
        cmocka_unit_test(test_gone_at_its_time),
        cmocka_unit_test(test_a_fast_clock_ends_nothing),
        cmocka_unit_test(test_a_scan_of_versions_lists_a_key_that_it_has_expired),
        cmocka_unit_test(test_a_stopped_clock_keeps_nothing),
        cmocka_unit_test(test_a_silent_third_is_not_waited_for),
        cmocka_unit_test(test_two_readers_of_an_expired_key),
        cmocka_unit_test(test_looks),
        cmocka_unit_test(test_which_writes_keep_a_lease),
        cmocka_unit_test(test_keys_that_nobody_reads),
        cmocka_unit_test(test_anti_entropy_leaves_stopwatches_alone),
        cmocka_unit_test(test_a_copy_takes_the_time_of_a_majority),
        cmocka_unit_test(test_a_late_timer_takes_the_time_of_a_majority),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
