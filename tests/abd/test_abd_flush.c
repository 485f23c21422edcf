// SPDX-License-Identifier: Apache-2.0
/* Which answers make a majority flush a plain put (DUR-20), in schedules that the simulator seldom
 * draws. Also how a stalled disk bears on turns among coordinators (RMW-30). */
#include "sim/faults/replica_plants.h"
#include "tests/abd/abd_world.h"
#include "trusted/abd/abd_disk.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static const struct tag older = {.ts = 1, .writer = 1}, newer = {.ts = 2, .writer = 2};

static struct disk {
    struct world *world;
    uint8_t node;
    bool has_put;
    uint64_t flush_ns;
} disks[NODES_MAX];

static struct abd_disk_speed speed(const void *ctx)
{
    const struct disk *d = ctx;

    return (struct abd_disk_speed){.usual_ns = d->flush_ns, .latest_ns = d->flush_ns};
}

static void accepted(void *ctx, const struct abd_rmw_item *item)
{
    (void)ctx;
    (void)item;
}

static void flush(void *ctx, struct bytes key)
{
    struct disk *d = ctx;

    (void)key;
    d->has_put = world_holds(d->world, d->node, "k", "put");
}

static struct world *open_world(uint8_t n, uint64_t plant)
{
    static const struct abd_disk_calls calls = {
        .accepted = accepted, .speed = speed, .needs_flush = flush};
    struct world *w = world_open(&(struct world_options){.n = n});

    for (uint8_t i = 0; i < n; i++) {
        disks[i] = (struct disk){.world = w, .node = i};
        world_plant(w, i, "k", older, "old");
        abd_disk_watch(w->nodes[i].abd, &calls, &disks[i]);
        abd_plant(w->nodes[i].abd, plant);
    }
    return w;
}

/* Delivers questions until the client is answered. Returns whether a majority has flushed then. */
static bool is_flushed_when_answered(struct world *w, uint32_t user, enum err status)
{
    unsigned n = 0;
    bool is_majority;

    for (unsigned i = 0; i < 100 && !w->replies[user].have; i++) {
        (void)world_exchange(w, 0, (uint8_t)(1 + i % (w->n - 1U)));
    }
    assert_true(w->replies[user].have);
    assert_int_equal(w->replies[user].status, status);
    for (uint8_t i = 0; i < w->n; i++) {
        n += disks[i].has_put;
    }
    is_majority = 2 * n > w->n;
    world_close(w);
    return is_majority;
}

static bool refuses_after_a_write_back(uint64_t plant)
{
    struct world *w = open_world(3, plant);

    world_plant(w, 0, "k", newer, "put");
    return is_flushed_when_answered(w, world_rmw(w, 0, CLIENT_RMW_CAS, "k", "old", "x"),
                                    ERR_MISMATCH);
}

static void a_refusal_flushes_what_it_writes_back(void **state)
{
    (void)state;
    assert_true(refuses_after_a_write_back(0));
    assert_false(refuses_after_a_write_back(ABD_PLANT_WRITE_BACK_UNFLUSHED));
    assert_false(refuses_after_a_write_back(ABD_PLANT_OWN_VOTE_UNFLUSHED));
}

/* The put reaches the peers when they have accepted, so they never store the result. */
static bool commits_under_a_put(uint64_t plant)
{
    struct world *w = open_world(5, plant);
    uint32_t user = world_rmw(w, 0, CLIENT_RMW_CAS, "k", "old", "x");

    for (unsigned i = 0; i < 100 && !world_holds(w, 0, "k", "x"); i++) {
        (void)world_exchange(w, 0, (uint8_t)(1 + i % 4));
    }
    for (uint8_t i = 0; i < 5; i++) {
        world_plant(w, i, "k", newer, "put");
    }
    return is_flushed_when_answered(w, user, OK);
}

static void a_commit_flushes_the_put_that_covers_it(void **state)
{
    (void)state;
    assert_true(commits_under_a_put(0));
    assert_false(commits_under_a_put(ABD_PLANT_COMMIT_UNFLUSHED));
}

static bool gets(bool needs_flush)
{
    const struct client_request get = {.op = CLIENT_GET,
                                       .timeout_ms = 1000,
                                       .key = {(const uint8_t *)"k", 1},
                                       .needs_flush = needs_flush};
    struct world *w = open_world(3, 0);

    world_plant(w, 0, "k", newer, "put");
    return is_flushed_when_answered(w, world_request(w, 0, &get), OK);
}

static void only_the_get_of_a_transaction_flushes(void **state)
{
    (void)state;
    assert_true(gets(true));
    assert_false(gets(false));
}

static const uint64_t MS = 1000000;

/* Whether an append at node 0 asks another node at once, and does not wait for a rival's turn. */
static bool begins_at_once(struct world *w)
{
    bool has_begun;

    (void)world_rmw(w, 0, CLIENT_RMW_APPEND, "k", NULL, "+");
    has_begun = world_call(w, 0, 1) != NULL || world_call(w, 0, 2) != NULL;
    world_close(w);
    return has_begun;
}

/* Node 2 prepares at node 0, whose disk takes 400 ms for a flush. */
static struct world *prepare_at_stalled_node(uint32_t *ret_user)
{
    struct world *w = open_world(3, 0);
    struct peer_answer held;

    disks[0].flush_ns = 400 * MS;
    world_tick(w, 0, MS);
    *ret_user = world_rmw(w, 2, CLIENT_RMW_APPEND, "k", NULL, "+");
    if (world_call(w, 2, 0) == NULL) {
        world_fail(w, world_call(w, 2, 1));
        world_tick(w, 2, 10 * MS);
    }
    world_ask(w, world_call(w, 2, 0), &held);
    assert_int_equal(held.instance, PEER_PROMISED);
    return w;
}

static void a_turn_does_not_outlast_the_stall_of_a_disk(void **state)
{
    uint32_t user;
    struct world *w = prepare_at_stalled_node(&user);

    (void)state;
    world_tick(w, 0, 100 * MS);
    assert_false(begins_at_once(w));
    w = prepare_at_stalled_node(&user);
    disks[0].flush_ns = MS;
    world_tick(w, 0, 100 * MS);
    assert_true(begins_at_once(w));
}

/* The promise of node 0 waits for its disk, so node 2 wins the instance with node 1. */
static void a_turn_ends_when_the_rival_has_committed(void **state)
{
    uint32_t user;
    struct world *w = prepare_at_stalled_node(&user);

    (void)state;
    world_fail(w, world_call(w, 2, 0));
    while (!w->replies[user].have) {
        assert_true(world_exchange(w, 2, 1));
    }
    assert_true(world_exchange(w, 2, 0));
    assert_true(world_holds(w, 0, "k", "old+"));
    assert_true(begins_at_once(w));
}

/* The rival's turn lasts for 1.6 s, as it would if two rivals kept each other active. */
static void a_write_yields_only_a_part_of_its_time(void **state)
{
    const struct client_request append = {.op = CLIENT_RMW,
                                          .rmw = CLIENT_RMW_APPEND,
                                          .timeout_ms = 1000,
                                          .key = {(const uint8_t *)"k", 1},
                                          .value = {(const uint8_t *)"+", 1}};
    uint32_t user;
    struct world *w = prepare_at_stalled_node(&user);

    (void)state;
    (void)world_request(w, 0, &append);
    assert_true(world_call(w, 0, 1) == NULL && world_call(w, 0, 2) == NULL);
    world_tick(w, 0, append.timeout_ms / 4 * MS);
    assert_true(world_call(w, 0, 1) != NULL || world_call(w, 0, 2) != NULL);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_refusal_flushes_what_it_writes_back),
        cmocka_unit_test(a_commit_flushes_the_put_that_covers_it),
        cmocka_unit_test(only_the_get_of_a_transaction_flushes),
        cmocka_unit_test(a_turn_does_not_outlast_the_stall_of_a_disk),
        cmocka_unit_test(a_turn_ends_when_the_rival_has_committed),
        cmocka_unit_test(a_write_yields_only_a_part_of_its_time),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
