// SPDX-License-Identifier: Apache-2.0
/* Replicas without work rest, and work ends their rest: SYNC-7, ONCE-9. */
#include "tests/abd/abd_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

enum { STEP_MS = 20, STEP_NS = STEP_MS * 1000000, KEYS = 640 };

/* Returns in how many steps replica 0 had to wake for a timer. */
static int pass(struct world *w, int ms)
{
    int wakes = 0;

    for (int i = 0; i < ms / STEP_MS; i++) {
        uint64_t at_ns = abd_deadline(w->nodes[0].abd);

        wakes += at_ns > w->now_ns && at_ns <= w->now_ns + STEP_NS;
        for (uint8_t node = 0; node < 3; node++) {
            world_tick(w, node, node == 0 ? STEP_NS : 0);
        }
        world_settle(w);
        while (w->calls_n > 0) {
            free(w->calls[--w->calls_n].copy);
        }
    }
    return wakes;
}

static int open_at_rest(void **state)
{
    struct world *w = world_open(&(struct world_options){
        .n = 3, .sync_ns = STEP_NS, .collect_ns = STEP_NS, .notes_bytes = 1 << 16});
    char key[16];

    for (int i = 0; i < 3 * KEYS; i++) {
        (void)snprintf(key, sizeof(key), "k%03d", i / 3);
        world_plant(w, (uint8_t)(i % 3), key, (struct tag){.ts = 1, .writer = 9}, "v");
    }
    assert_true(pass(w, 12000) >= 200);
    *state = w;
    return 0;
}

static int close_world(void **state)
{
    world_close(*state);
    return 0;
}

static void an_idle_replica_wakes_less_than_once_a_second(void **state)
{
    assert_in_range(pass(*state, 40000), 1, 39);
}

static void damage_is_still_found_and_then_mended_at_full_speed(void **state)
{
    world_damage(*state, 1);
    (void)pass(*state, 3000);
    assert_true(world_holds(*state, 1, "k000", "v") && world_holds(*state, 1, "k639", "v"));
}

static void a_write_that_one_replica_missed_reaches_it(void **state)
{
    struct world *w = *state;

    (void)world_put(w, 0, "k000", "new", 1000);
    world_settle(w);
    for (int i = 0; i < 2; i++) { /* No single page covers both keys. */
        world_plant(w, 0, i == 0 ? "k100x" : "k500x", (struct tag){.ts = 2, .writer = 9}, "missed");
    }
    (void)pass(w, 3000);
    assert_true(world_holds(w, 2, "k100x", "missed") && world_holds(w, 2, "k500x", "missed"));
}

static void a_deleted_key_is_collected_at_once(void **state)
{
    struct world *w = *state;

    (void)world_delete(w, 0, "k000", 1000);
    (void)pass(w, 500);
    assert_true(tag_is_zero(world_tag(w, 0, "k000")));
}

/* The absent voter may have begun a write, which must end in time. */
static void the_clock_does_not_rest_while_a_voter_is_away(void **state)
{
    struct world *w = world_open(&(struct world_options){.n = 3, .notes_bytes = 1 << 16});

    (void)state;
    (void)pass(w, 10000);
    world_up(w, 0, 2, false);
    (void)pass(w, 2000);
    assert_true(pass(w, 10000) >= 19);
    world_close(w);
}

#define AT_REST(test) cmocka_unit_test_setup_teardown(test, open_at_rest, close_world)

int main(void)
{
    const struct CMUnitTest tests[] = {
        AT_REST(an_idle_replica_wakes_less_than_once_a_second),
        AT_REST(damage_is_still_found_and_then_mended_at_full_speed),
        AT_REST(a_write_that_one_replica_missed_reaches_it),
        AT_REST(a_deleted_key_is_collected_at_once),
        cmocka_unit_test(the_clock_does_not_rest_while_a_voter_is_away),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
