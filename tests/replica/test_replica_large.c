// SPDX-License-Identifier: Apache-2.0
/* Large transactions (TXN-21, TXN-22) and gets without a value (CLI-41), in virtual time. */
#include "tests/replica/txn_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static const uint64_t MS = UINT64_C(1000000);

/* With a window of two steps and slow hops, so many keys take several timeouts to commit. */
enum { SLOW_KEYS = 120, SLOW_HOP_MS = 10 };

static struct world *w;
static struct user *owner, *other;
static const uint8_t big[SMALL_VALUE_MAX];
static size_t mapped_bytes;
static uint32_t slow_keys;

static void *map(size_t n)
{
    mapped_bytes += n;
    return malloc(n);
}

static void unmap(void *p, size_t n)
{
    mapped_bytes -= n;
    free(p);
}

static struct bytes key_of(uint32_t i)
{
    static char key[16];

    (void)snprintf(key, sizeof(key), "k%06u", i);
    return text(key);
}

static struct txn *write_keys(struct user *u, uint32_t n, struct bytes value)
{
    struct txn *t = user_begin(u, NULL);

    for (uint32_t i = 0; i < n; i++) {
        assert_int_equal(txn_write(t, &(struct txn_write){.key = key_of(i), .value = value}), OK);
    }
    return t;
}

static struct txn *start_commit(struct txn *t)
{
    assert_int_equal(txn_commit(t, w->c.now_ns, 0), OK);
    return t;
}

static enum err commit(struct user *u, struct txn *t)
{
    enum err status;

    (void)start_commit(t);
    status = user_await(u).status;
    txn_free(t);
    return status;
}

/* The number of keys that a scan lists. */
static uint32_t count(void)
{
    uint8_t body[SCAN_ASK_MAX];
    struct scan_page page = {.more = true};
    uint32_t n = 0;

    for (; page.more; n += page.list.n) {
        const struct scan_ask m = {.keys_max = 256, .bytes_max = BATCH_BYTES, .low = page.next};
        const size_t len = scan_ask_encode(&m, false, (struct mbytes){body, sizeof(body)});
        const struct core_completion done =
            user_run(other, (struct core_request){.op = CLIENT_SCAN, .value = {body, len}});

        assert_int_equal(done.status, OK);
        assert_int_equal(scan_page_decode(done.value, false, &page), OK);
    }
    return n;
}

static void open_users(void)
{
    owner = world_user(w, NULL);
    other = world_user(w, NULL);
    txns_use_memory(owner->txns, map, unmap);
}

static int set_up(void **state)
{
    (void)state;
    w = world_open(8 << 20);
    w->avoids_stages = true; /* These tests are about intents. */
    slow_keys = SLOW_KEYS;
    open_users();
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    world_close(w);
    return mapped_bytes != 0;
}

/* ---- sizes ---- */

static void long_values_commit_in_a_window(void **state)
{
    struct txn_event e;

    (void)state;
    (void)start_commit(write_keys(owner, 40, (struct bytes){big, sizeof(big)}));
    assert_true(mapped_bytes > 0);
    while (!txns_take(owner->txns, &e)) {
        assert_true(core_counters(owner->core)->held_bytes < TXN_WINDOW_BYTES + sizeof(big));
        world_hop(w);
    }
    assert_int_equal(e.status, OK);
    assert_true(txns_are_idle(owner->txns));
    assert_int_equal(count(), 40);
}

static void a_small_transaction_overtakes_a_large_one(void **state)
{
    struct txn *large, *small = user_begin(owner, NULL);

    (void)state;
    txns_scale(owner->txns, 16, 50 * MS);
    large = start_commit(write_keys(owner, 1000, text("v")));
    while (large->state != TXN_PLACING) {
        world_hop(w);
    }
    assert_int_equal(txn_write(small, &(struct txn_write){.key = text("a")}), OK);
    assert_int_equal(txn_write(small, &(struct txn_write){.key = text("b")}), OK);
    assert_int_equal(commit(owner, small), OK);
    assert_int_equal(large->state, TXN_PLACING);
    assert_int_equal(user_await(owner).status, OK);
    assert_int_equal(count(), 1002);
}

static void the_limits_refuse_before_anything_is_sent(void **state)
{
    struct txn *t = write_keys(owner, TXN_KEYS_MAX, text(""));

    (void)state;
    assert_int_equal(txn_write(t, &(struct txn_write){.key = key_of(77)}), OK);
    assert_int_equal(txn_write(t, &(struct txn_write){.key = text("one more")}), ERR_TOO_BIG);
    assert_int_equal(txn_commit(t, w->c.now_ns, 0), ERR_TOO_BIG);
    txn_free(t);
    t = write_keys(owner, TXN_BYTES_MAX / sizeof(big), (struct bytes){big, sizeof(big)});
    assert_int_equal(txn_write(t, &(struct txn_write){.key = text("k"), .value = text("v")}),
                     ERR_TOO_BIG);
    txn_free(t);
    assert_int_equal(mapped_bytes, 0);
    assert_int_equal(core_counters(owner->core)->submitted, 0);
}

static void a_full_store_has_its_memory_back_with_the_answer(void **state)
{
    const struct bytes value = {big, sizeof(big)};

    (void)state;
    assert_int_equal(commit(owner, write_keys(owner, 80, value)), ERR_HOST_MEMORY);
    owner->is_frozen = true;
    assert_int_equal(count(), 0);
    assert_int_equal(core_counters(other->core)->intents_helped, 0);
    assert_int_equal(commit(other, write_keys(other, 20, value)), OK);
}

/* ---- time ---- */

/* `reader` may be NULL, or gets the first key again and again. */
static enum err commit_slowly(struct user *reader)
{
    const uint64_t began_ns = w->c.now_ns;
    struct core_completion done;
    struct txn_event e;

    txns_scale(owner->txns, 2, 50 * MS);
    (void)start_commit(write_keys(owner, slow_keys, text("v")));
    while (!txns_take(owner->txns, &e)) {
        if (reader != NULL &&
            (core_in_flight(reader->core) == 0 || core_take(reader->core, &done))) {
            const struct core_request q = {
                .op = CLIENT_GET, .key = key_of(0), .timeout_ms = TIMEOUT_MS};

            core_release(reader->core);
            assert_int_equal(core_submit(reader->core, w->c.now_ns, &q), OK);
        }
        w->c.now_ns += SLOW_HOP_MS * MS;
        world_hop(w);
    }
    assert_true(e.status != OK || w->c.now_ns - began_ns > 2 * MS * TIMEOUT_MS);
    while (reader != NULL && !core_take(reader->core, &done)) {
        world_hop(w);
    }
    assert_int_equal(count(), e.status == OK ? slow_keys : 0);
    return e.status;
}

static void the_timeout_counts_from_the_last_progress(void **state)
{
    (void)state;
    core_plant(owner->core, CORE_PLANT_TXN_FIXED_DEADLINE);
    assert_int_equal(commit_slowly(NULL), ERR_UNAVAILABLE);
    core_plant(owner->core, 0);
    assert_int_equal(commit_slowly(NULL), OK);
}

static void readers_wait_while_there_are_heartbeats(void **state)
{
    (void)state;
    core_plant(owner->core, CORE_PLANT_TXN_NO_HEARTBEATS);
    assert_int_equal(commit_slowly(other), ERR_CONFLICT);
    core_plant(owner->core, 0);
    assert_int_equal(commit_slowly(other), OK);
}

static void heartbeats_do_not_block_a_reader_for_good(void **state)
{
    const uint64_t began_ns = w->c.now_ns;

    (void)state;
    slow_keys = 20 * SLOW_KEYS;
    assert_int_equal(commit_slowly(other), ERR_CONFLICT);
    assert_true(w->c.now_ns - began_ns > 50000 * MS);
}

/* Whether the next life has heartbeats, after a reader has aborted a commit that stood still. */
static bool is_large_after_a_stall(uint64_t stall_ms)
{
    struct txn *t = start_commit(write_keys(owner, 2, text("v")));

    while (t->state != TXN_VALIDATING) {
        world_hop(w);
    }
    owner->is_frozen = true;
    world_pass(w, stall_ms);
    assert_int_equal(count(), 0);
    owner->is_frozen = false;
    assert_int_equal(user_await(owner).status, ERR_CONFLICT);
    t = user_begin(owner, t);

    const bool is_large = t->is_large;

    txn_free(t);
    return is_large;
}

/* TXN-21: readers would otherwise abort every life of a slow commit. */
static void a_slow_commit_that_was_aborted_becomes_large(void **state)
{
    (void)state;
    assert_false(is_large_after_a_stall(5));
    assert_true(is_large_after_a_stall(TXN_PATIENCE_MS_MAX + 100));
}

static void without_a_majority_it_ends_after_one_timeout(void **state)
{
    struct txn *t;
    uint64_t began_ns;

    (void)state;
    txns_scale(owner->txns, 2, 50 * MS);
    for (t = start_commit(write_keys(owner, 1000, text("v")));
         t->jobs_n < 900 || t->jobs_n > 950;) {
        world_hop(w);
    }
    w->c.nodes[0].dead = w->c.nodes[1].dead = true;
    for (began_ns = w->c.now_ns; !txn_has_outcome(t); w->c.now_ns += MS) {
        world_hop(w);
    }
    assert_int_equal(user_await(owner).status, ERR_UNAVAILABLE);
    assert_in_range((w->c.now_ns - began_ns) / MS, 0, TIMEOUT_MS + 100);
    for (; !txns_are_idle(owner->txns); w->c.now_ns += MS) {
        world_hop(w);
    }
    assert_in_range((w->c.now_ns - began_ns) / MS, 0, 2 * TIMEOUT_MS + 200);
}

/* Returns what a scan finds after the owner has died. */
static uint32_t count_after_death_in(enum txn_state state, uint32_t n)
{
    const struct txn *t = start_commit(write_keys(owner, n, text("v")));

    while (t->state != state) {
        world_hop(w);
    }
    owner->is_frozen = true;
    world_pass(w, 5);
    return count();
}

static void a_scan_removes_the_intents_of_a_dead_owner(void **state)
{
    (void)state;
    assert_int_equal(count_after_death_in(TXN_VALIDATING, 1100), 0);
    /* Each has one SETTLE, and far fewer pages are asked for. */
    assert_in_range(core_counters(other->core)->submitted, 1100, 1100 + 1100 / 4);
}

static void a_scan_finishes_the_commit_of_a_dead_owner(void **state)
{
    (void)state;
    assert_int_equal(count_after_death_in(TXN_DECIDING, 1100), 1100);
}

/* ---- gets without a value ---- */

static uint64_t received(const struct user *u)
{
    return core_rpc_counters(u->core)->rx_bytes;
}

static void put_big(void)
{
    const struct core_request q = {
        .op = CLIENT_PUT, .key = text("x"), .value = {big, sizeof(big)}, .terms.ttl_ms = 100000};

    assert_int_equal(user_run(other, q).status, OK);
    world_pass(w, 5);
}

static void a_get_leaves_the_value_out(void **state)
{
    (void)state;
    put_big();
    for (unsigned ttl = 0; ttl <= CLIENT_RETURN_TTL; ttl += CLIENT_RETURN_TTL) {
        struct user *u = world_user(w, NULL);
        struct core_request q = {
            .op = CLIENT_GET, .key = text("x"), .terms.flags = (uint8_t)(CLIENT_NO_VALUE | ttl)};
        const struct core_completion done = user_run(u, q);

        assert_int_equal(done.status, OK);
        assert_null(done.value.p);
        assert_false(tag_is_zero(done.tag));
        assert_int_equal(done.ttl_ms != 0, ttl != 0);
        assert_true(received(u) < sizeof(big));
        q.key = text("y");
        assert_int_equal(user_run(u, q).status, ERR_NOT_FOUND);
    }
}

static struct txn_event get(struct txn *t, const char *key, bool wants_value)
{
    assert_int_equal((wants_value ? txn_get : txn_get_version)(t, text(key), false, 0), OK);
    return user_await(owner);
}

static void a_value_that_is_fetched_later_has_the_same_version(void **state)
{
    struct txn *t = user_begin(owner, NULL), *stale = user_begin(owner, NULL);

    (void)state;
    put_big();
    assert_int_equal(get(t, "x", false).status, OK);
    assert_int_equal(get(stale, "x", false).status, OK);
    assert_true(received(owner) < sizeof(big));
    assert_int_equal(get(t, "x", true).value.n, sizeof(big));
    put_big();
    assert_int_equal(get(stale, "x", true).status, ERR_CONFLICT);
}

/* TXN-14 */
static void a_hold_fetches_the_value_once_a_life_has_missed_it(void **state)
{
    struct txn *t = user_begin(owner, user_begin(owner, NULL));

    (void)state;
    put_big();
    assert_int_equal(get(t, "x", false).status, OK);
    assert_int_equal(get(t, "y", false).status, ERR_NOT_FOUND);
    assert_true(txn_ticket(t) != 0 && received(owner) < sizeof(big));
    assert_int_equal(get(t, "x", true).status, ERR_CONFLICT);
    t = user_begin(owner, t);
    assert_null(get(t, "x", false).value.p);
    assert_int_equal(get(t, "x", true).value.n, sizeof(big));
    assert_int_equal(commit(owner, t), OK);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(long_values_commit_in_a_window),
        TEST(a_small_transaction_overtakes_a_large_one),
        TEST(the_limits_refuse_before_anything_is_sent),
        TEST(a_full_store_has_its_memory_back_with_the_answer),
        TEST(the_timeout_counts_from_the_last_progress),
        TEST(readers_wait_while_there_are_heartbeats),
        TEST(heartbeats_do_not_block_a_reader_for_good),
        TEST(a_slow_commit_that_was_aborted_becomes_large),
        TEST(without_a_majority_it_ends_after_one_timeout),
        TEST(a_scan_removes_the_intents_of_a_dead_owner),
        TEST(a_scan_finishes_the_commit_of_a_dead_owner),
        TEST(a_get_leaves_the_value_out),
        TEST(a_value_that_is_fetched_later_has_the_same_version),
        TEST(a_hold_fetches_the_value_once_a_life_has_missed_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
