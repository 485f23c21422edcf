// SPDX-License-Identifier: Apache-2.0
/* COL-13 to COL-15: a minority falls silent at any moment of a round of collection. */
#include "common/prng.h"
#include "sim/faults/replica_plants.h"
#include "tests/abd/collect_world.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { STEP_MS = 10, WRITE_MS_MAX = 600, SEEDS = 200, NOBODY = 0 };
enum outcome { SERVED, BLOCKED, LOST };

static bool has(uint8_t set, uint8_t member)
{
    return (set >> member & 1) != 0;
}

static void exchange_without(struct world *w, uint8_t silent)
{
    for (bool goes_on = true; goes_on;) {
        goes_on = false;
        for (uint8_t i = 0; i < w->n * w->n; i++) {
            const uint8_t from = i / w->n, to = i % w->n;

            goes_on |= !has(silent, from) && !has(silent, to) && world_exchange(w, from, to);
        }
    }
}

static void step_without(struct world *w, uint8_t silent)
{
    w->now_ns += STEP_MS * UINT64_C(1000000);
    for (uint8_t node = 0; node < w->n; node++) {
        if (!has(silent, node)) {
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

static void report(struct world *w, uint8_t down)
{
    for (uint8_t i = 0; i < w->n * w->n; i++) {
        const uint8_t from = i / w->n, to = i % w->n;

        if (from != to) {
            world_up(w, from, to, has(down, from) == has(down, to));
        }
    }
    for (uint8_t node = 0; node < w->n; node++) {
        world_tick(w, node, 0);
    }
}

static uint8_t draw_member(struct prng *prng, uint8_t n, uint8_t except)
{
    uint8_t member;

    do {
        member = (uint8_t)prng_below(prng, n);
    } while (has(except, member));
    return member;
}

static uint8_t draw_minority(struct prng *prng, uint8_t n)
{
    uint8_t set = 0;

    for (int i = 0; i < n / 2; i++) {
        set |= (uint8_t)(1U << draw_member(prng, n, set));
    }
    return set;
}

static struct world *open_world(uint8_t n, uint64_t plant)
{
    struct world *w = world_open(&(struct world_options){.n = n,
                                                         .collect_ns = ROUND,
                                                         .hedge_ns = 1000000,
                                                         .heap_bytes = 1 << 20,
                                                         .arena_bytes = 1 << 17});

    for (uint8_t node = 0; node < n; node++) {
        abd_plant(w->nodes[node].abd, plant);
    }
    return w;
}

/* Members begin ballots in a new configuration, and only some of their messages arrive. */
static void reconfigure_and_compete(struct world *w, struct prng *prng)
{
    for (uint8_t node = 0; node < w->n; node++) {
        world_reconfigure(w, node, 0);
        world_tick(w, node, 0);
    }
    w->now_ns += ROUND;
    report(w, draw_minority(prng, w->n));
    for (uint64_t left = prng_below(prng, (uint64_t)w->n * w->n * 3); left > 0; left--) {
        (void)world_exchange(w, draw_member(prng, w->n, NOBODY), draw_member(prng, w->n, NOBODY));
    }
    report(w, NOBODY);
}

/* The silent members return afterwards, with whatever they have made of the round by themselves. */
static enum outcome lose_a_minority(uint8_t n, uint64_t seed, uint64_t plant)
{
    struct world *w = open_world(n, plant);
    struct prng prng = {seed};
    const uint8_t silent = draw_minority(&prng, n);
    enum outcome outcome = BLOCKED;

    plant_all(w, "k", newer, NULL);
    until(w, COLLECT_LIST);
    for (uint64_t left = prng_below(&prng, UINT64_C(5) * (n - 1U)); left > 0;) {
        left -= world_exchange(w, 0, (uint8_t)(1 + prng_below(&prng, n - 1U)));
    }
    for (uint64_t left = prng_below(&prng, 3); left > 0; left--) {
        reconfigure_and_compete(w, &prng);
    }
    if (prng_chance(&prng, 1, 2)) {
        report(w, silent);
    }
    if (increments_to(w, draw_member(&prng, n, silent), "1", silent)) {
        report(w, NOBODY);
        outcome =
            increments_to(w, draw_member(&prng, n, (uint8_t)~silent), "2", NOBODY) ? SERVED : LOST;
    }
    world_close(w);
    return outcome;
}

static unsigned count(enum outcome outcome, uint8_t n, uint64_t plant)
{
    unsigned sum = 0;

    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        sum += lose_a_minority(n, seed, plant) == outcome;
    }
    return sum;
}

static void a_deleted_key_accepts_writes_without_any_minority(void **state)
{
    (void)state;
    assert_int_equal(count(SERVED, 3, 0), SEEDS);
    assert_int_equal(count(SERVED, 5, 0), SEEDS);
}

static void a_member_that_unseals_alone_loses_a_write(void **state)
{
    (void)state;
    assert_int_not_equal(count(LOST, 3, ABD_PLANT_UNSEALS_ALONE), 0);
}

/* Only the leader has finished when all three are rebuilt from their pages, as from a journal or a
 * copy. Returns whether the other two finish without it. */
static bool rebuilt_members_finish(uint64_t plant)
{
    struct world *before = open_world(3, plant), *after = open_world(3, plant);
    bool have_finished;

    plant_all(before, "k", newer, NULL);
    until(before, COLLECT_FINISH);
    for (uint8_t node = 0; node < 3; node++) {
        uint8_t page[128];
        struct writer to = {.to = {page, sizeof(page)}};

        abd_gc_export(before->nodes[node].abd, &to);
        assert_int_equal(to.len, abd_gc_export_len(before->nodes[node].abd));
        assert_int_equal(abd_gc_import(after->nodes[node].abd, (struct bytes){page, to.len}), OK);
    }
    for (unsigned i = 0; i < 10; i++) {
        step_without(after, 1);
    }
    assert_int_equal(world_counters(after, 1)->listed + world_counters(after, 2)->listed, 0);
    have_finished = tombstones(after, 1) + tombstones(after, 2) == 0;
    world_close(before);
    world_close(after);
    return have_finished;
}

static void an_accepted_outcome_outlasts_its_member(void **state)
{
    (void)state;
    assert_true(rebuilt_members_finish(0));
    assert_false(rebuilt_members_finish(ABD_PLANT_OUTCOME_UNCOPIED));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_deleted_key_accepts_writes_without_any_minority),
        cmocka_unit_test(a_member_that_unseals_alone_loses_a_write),
        cmocka_unit_test(an_accepted_outcome_outlasts_its_member),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
