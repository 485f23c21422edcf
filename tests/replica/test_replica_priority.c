// SPDX-License-Identifier: Apache-2.0
/* TXN-13: which of two transactions goes first, also if their clocks differ. */
#include "tests/replica/txn_world.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define assert_text(value, s) assert_true(bytes_equal(value, text(s)))

static struct world *w;
static struct user *owner, *other;

static enum err put(const char *key, struct bytes value, uint64_t ttl_ms)
{
    const struct core_request q = {
        .op = CLIENT_PUT, .key = text(key), .value = value, .terms.ttl_ms = ttl_ms};

    return user_run(other, q).status;
}

static void write_key(struct txn *t, const char *key, struct bytes value)
{
    assert_int_equal(txn_write(t, &(struct txn_write){.key = text(key), .value = value}), OK);
}

/* x exists before it, and z does not. */
static struct txn *change(struct user *u)
{
    struct txn *t = user_begin(u, NULL);

    write_key(t, "x", text("2"));
    write_key(t, "z", text("2"));
    return t;
}

static enum err commit(struct user *u, struct txn *t)
{
    assert_int_equal(txn_commit(t, w->c.now_ns, 0), OK);
    return user_await(u).status;
}

static int set_up(void **state)
{
    (void)state;
    w = world_open(8 << 20);
    w->avoids_stages = true; /* These tests are about intents. */
    owner = world_user(w, NULL);
    other = world_user(w, NULL);
    return put("x", text("1"), 0) != OK;
}

static int tear_down(void **state)
{
    (void)state;
    world_close(w);
    return 0;
}

static void the_older_goes_first(void **state)
{
    struct txn *first = user_begin(owner, NULL), *older = user_begin(owner, first), *younger;
    uint64_t began_ns;

    (void)state;
    world_pass(w, 1);
    younger = user_begin(other, user_begin(other, NULL));
    assert_int_equal(txn_get(younger, text("x"), false, 0), OK);
    assert_text(user_await(other).value, "1");
    began_ns = w->c.now_ns;
    assert_int_equal(txn_get(older, text("x"), false, 0), OK);
    assert_text(user_await(owner).value, "1");
    assert_in_range((w->c.now_ns - began_ns) / 1000000, 0, TXN_PATIENCE_MS_MIN / 2);
    write_key(younger, "x", text("young"));
    assert_int_equal(txn_commit(younger, w->c.now_ns, 0), OK);
    world_pass(w, TXN_PATIENCE_MS_MIN / 2);
    write_key(older, "x", text("old"));
    assert_int_equal(commit(owner, older), OK);
    assert_int_equal(user_await(other).status, ERR_CONFLICT);
}

/* TXN-13. The first has run for long, but its birth makes it the younger one. */
static void a_clock_that_is_ahead_loses_no_turn(void **state)
{
    struct txn *older = user_begin(owner, user_begin(owner, NULL)), *younger;
    uint64_t began_ns;

    (void)state;
    older->rank.birth += UINT64_C(3600000000000);
    world_pass(w, 100);
    younger = user_begin(other, user_begin(other, NULL));
    assert_int_equal(txn_get(younger, text("x"), false, 0), OK);
    assert_text(user_await(other).value, "1");
    began_ns = w->c.now_ns;
    assert_int_equal(txn_get(older, text("x"), false, 0), OK);
    assert_text(user_await(owner).value, "1");
    assert_in_range((w->c.now_ns - began_ns) / 1000000, 0, TXN_PATIENCE_MS_MIN / 2);
}

/* TXN-13. A gateway must not take a fresh intent for a stale one, and abort it. */
static void a_clock_that_is_behind_loses_no_turn(void **state)
{
    struct txn *older, *younger;

    (void)state;
    world_pass(w, 100);
    older = user_begin(owner, user_begin(owner, NULL));
    older->rank.birth = 1;
    assert_int_equal(txn_get(older, text("x"), false, 0), OK);
    assert_text(user_await(owner).value, "1");
    younger = change(other);
    txn_serve_proxy(younger);
    assert_int_equal(txn_commit(younger, w->c.now_ns, 0), OK);
    world_pass(w, TXN_PATIENCE_MS_MIN / 2);
    write_key(older, "x", text("old"));
    assert_int_equal(commit(owner, older), OK);
    assert_int_equal(user_await(other).status, OK);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_older_goes_first),
        TEST(a_clock_that_is_ahead_loses_no_turn),
        TEST(a_clock_that_is_behind_loses_no_turn),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
