// SPDX-License-Identifier: Apache-2.0
/* COL-13, COL-14: a member falls silent at any moment of a round of collection. */
#include "common/level.h"
#include "common/prng.h"
#include "sim/faults/replica_plants.h"
#include "tests/abd/collect_world.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { STEP_MS = 10, WRITE_MS_MAX = 600, SEEDS = 100, NOBODY = UINT8_MAX };
enum outcome { SERVED, BLOCKED, LOST };

static void exchange_without(struct world *w, uint8_t silent)
{
    for (bool goes_on = true; goes_on;) {
        goes_on = false;
        for (uint8_t i = 0; i < w->n * w->n; i++) {
            const uint8_t from = i / w->n, to = i % w->n;

            goes_on |= from != silent && to != silent && world_exchange(w, from, to);
        }
    }
}

static void step_without(struct world *w, uint8_t silent)
{
    w->now_ns += STEP_MS * UINT64_C(1000000);
    for (uint8_t node = 0; node < w->n; node++) {
        if (node != silent) {
            world_tick(w, node, 0);
        }
    }
    exchange_without(w, silent);
}

static bool increments_to(struct world *w, uint8_t node, const char *sum, uint8_t silent)
{
    const uint32_t incr = world_rmw(w, node, CLIENT_RMW_INCR, "k", NULL, "1");

    for (unsigned ms = 0; ms < WRITE_MS_MAX && !w->replies[incr].have; ms += STEP_MS) {
        step_without(w, silent);
    }
    return world_is(w, incr, OK, sum);
}

static void report(struct world *w, uint8_t member, bool is_up)
{
    for (uint8_t node = 0; node < w->n; node++) {
        if (node != member) {
            world_up(w, node, member, is_up);
            world_up(w, member, node, is_up);
        }
    }
    world_tick(w, member, 0);
    world_tick(w, member, ROUND);
}

/* The silent member returns afterwards, with whatever it has made of the round by itself. */
static enum outcome lose_a_member(uint8_t n, uint64_t seed, uint32_t level, uint64_t plant)
{
    struct world *w = world_open(
        &(struct world_options){.n = n, .collect_ns = ROUND, .hedge_ns = 1000000, .level = level});
    struct prng prng = {seed};
    const uint8_t silent = (uint8_t)prng_below(&prng, n);
    const uint8_t writer = (uint8_t)((silent + 1U + prng_below(&prng, n - 1U)) % n);
    const bool is_reported = prng_chance(&prng, 1, 2);
    enum outcome outcome = BLOCKED;

    for (uint8_t node = 0; node < n; node++) {
        abd_plant(w->nodes[node].abd, plant);
    }
    plant_all(w, "k", newer, NULL);
    until(w, COLLECT_LIST);
    for (uint64_t left = prng_below(&prng, UINT64_C(5) * (n - 1U)); left > 0;) {
        left -= world_exchange(w, 0, (uint8_t)(1 + prng_below(&prng, n - 1U)));
    }
    if (is_reported) {
        report(w, silent, false);
    }
    if (increments_to(w, writer, "1", silent)) {
        if (is_reported) {
            report(w, silent, true);
        }
        outcome = increments_to(w, silent, "2", NOBODY) ? SERVED : LOST;
    }
    world_close(w);
    return outcome;
}

static unsigned count(enum outcome outcome, uint8_t n, uint32_t level, uint64_t plant)
{
    unsigned sum = 0;

    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        sum += lose_a_member(n, seed, level, plant) == outcome;
    }
    return sum;
}

static void a_deleted_key_accepts_writes_without_any_one_member(void **state)
{
    (void)state;
    assert_int_equal(count(SERVED, 3, LEVEL_0_6, 0), SEEDS);
    assert_int_equal(count(SERVED, 5, LEVEL_0_6, 0), SEEDS);
}

static void beside_an_older_release_a_sealed_round_waits(void **state)
{
    (void)state;
    assert_in_range(count(BLOCKED, 3, LEVEL_0_5, 0), 1, SEEDS / 2);
    assert_int_equal(count(LOST, 3, LEVEL_0_5, 0), 0);
}

static void a_member_that_unseals_alone_loses_a_write(void **state)
{
    (void)state;
    assert_int_not_equal(count(LOST, 3, LEVEL_0_6, ABD_PLANT_UNSEALS_ALONE), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_deleted_key_accepts_writes_without_any_one_member),
        cmocka_unit_test(beside_an_older_release_a_sealed_round_waits),
        cmocka_unit_test(a_member_that_unseals_alone_loses_a_write),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
