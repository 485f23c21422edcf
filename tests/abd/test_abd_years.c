// SPDX-License-Identifier: Apache-2.0
/* Counters that reach their ends after weeks or years of full load. */
#include "tests/abd/collect_world.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void put(struct world *w, uint8_t node, const char *key)
{
    uint32_t user = world_put(w, node, key, "v", 1000);

    world_settle(w);
    assert_true(world_is(w, user, OK, NULL));
}

/* Returns whether the tombstone was collected. */
static bool live_and_die(struct world *w)
{
    put(w, 1, "k");
    (void)world_delete(w, 2, "k", 1000);
    world_settle(w);
    rounds(w, 2);
    return records(w, 0) + records(w, 1) + records(w, 2) == 0;
}

static struct world *open_near_the_last_stamp(uint32_t session_barriers)
{
    struct abd_limits limits = ABD_LIMITS;

    limits.first_stamp = UINT32_MAX - 8;
    limits.session_barriers = session_barriers;
    return world_open(&(struct world_options){.n = 3, .collect_ns = ROUND, .limits = &limits});
}

static bool is_refused(struct world *w, const struct world_call *call)
{
    struct world_call late = kept(call);
    struct peer_answer answer;

    world_ask(w, &late, &answer);
    return answer.kind == PEER_REFUSED && answer.err == ERR_EPOCH;
}

static const struct world_call *question_of_a_put(struct world *w)
{
    const struct world_call *call;

    (void)world_put(w, 1, "k", "old", 1000);
    call = world_call(w, 1, 0) != NULL ? world_call(w, 1, 0) : world_call(w, 1, 2);
    world_settle(w);
    return call;
}

/* COL-12 */
static void test_collection_goes_on_beyond_the_last_stamp(void **state)
{
    struct world *w = open_near_the_last_stamp(ABD_LIMITS.session_barriers);
    const struct world_call *before;

    (void)state;
    assert_true(live_and_die(w));
    before = question_of_a_put(w);
    for (int i = 0; i < 10; i++) {
        assert_true(live_and_die(w));
    }
    assert_in_range(world_counters(w, 1)->gc, 1, 30);
    assert_true(is_refused(w, before));
    world_close(w);
}

/* COL-12: over so old a session even a stamp that looks new may be a whole turn old. */
static void test_a_session_outlives_only_so_many_barriers(void **state)
{
    struct world *w = open_near_the_last_stamp(3);
    const struct world_call *call;

    (void)state;
    assert_true(live_and_die(w));
    assert_true(live_and_die(w));
    call = question_of_a_put(w);
    assert_true(is_refused(w, call));
    abd_session_began(w->nodes[call->call.peer].abd, 1, true);
    assert_true(is_refused(w, call));
    abd_session_began(w->nodes[call->call.peer].abd, 1, true);
    assert_false(is_refused(w, call));
    world_close(w);
}

/* ABD-8, RMW-12 */
static void test_operations_go_on_beyond_the_last_cookie(void **state)
{
    struct world *w =
        world_open(&(struct world_options){.n = 3, .past.generation = (UINT64_C(1) << 47) - 4});
    static const char *const sums[] = {"1", "2", "3", "4"};

    (void)state;
    for (int i = 0; i < 4; i++) {
        uint32_t user = world_rmw(w, 0, CLIENT_RMW_INCR, "n", NULL, "1");

        put(w, 0, "k");
        assert_true(world_is(w, user, OK, sums[i]));
    }
    world_close(w);
}

/* ABD-17, ABD-21: a write in doubt lifts the coordinator's tags of all keys above its own. */
static void test_doubt_about_a_hot_key_bars_no_other(void **state)
{
    struct world *w = world_open(&(struct world_options){.n = 3});
    uint32_t user;

    (void)state;
    plant_all(w, "hot", (struct tag){.ts = 3 * TAG_JUMP_MAX, .writer = 9}, "v");
    put(w, 0, "hot");
    user = world_put(w, 0, "hot", "lost", 1);
    world_tick(w, 0, ROUND);
    assert_true(world_is(w, user, ERR_INDETERMINATE, NULL));
    put(w, 0, "cold");
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_collection_goes_on_beyond_the_last_stamp),
        cmocka_unit_test(test_a_session_outlives_only_so_many_barriers),
        cmocka_unit_test(test_operations_go_on_beyond_the_last_cookie),
        cmocka_unit_test(test_doubt_about_a_hot_key_bars_no_other),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
