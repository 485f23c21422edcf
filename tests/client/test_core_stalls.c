// SPDX-License-Identifier: Apache-2.0
/* What a client does after its own process has stalled, or a replica. */
#include "client/core/core_internal.h"
#include "tests/client/world.h"

/* Returns a client whose write has reached a node. */
static struct world *open_with_unread_answer(void)
{
    struct world *w = world_open(&(struct world_setup){.seed = 1, .prefer = 1});
    struct core_completion done;

    core_avoid_silent_replicas(w->core);
    world_put(w, "k", "v", 900);
    while (w->nodes[0].writes + w->nodes[1].writes + w->nodes[2].writes == 0) {
        assert_false(world_run(w, w->now_ns + w->delay_ns / 2, &done));
    }
    return w;
}

/* CLI-44: after a stall, long turns read other datagrams, and then the process stalls again. The
 * answer to its write has been waiting all the time, perhaps behind another datagram. */
static void stall_after_long_turns(bool reads_one_datagram)
{
    struct world *w = open_with_unread_answer();
    const struct bytes other = {(const uint8_t *)"?", 1};

    core_tick(w->core, w->now_ns += 1500 * MS_NS);
    for (int turn = 0; turn < 3; turn++) {
        w->now_ns += 160 * MS_NS;
        core_receive(w->core, w->now_ns, other, (struct abi_addr){.family = 4});
        core_tick(w->core, w->now_ns);
    }
    w->now_ns += 3000 * MS_NS;
    if (reads_one_datagram) {
        core_receive(w->core, w->now_ns, other, (struct abi_addr){.family = 4});
    }
    core_tick(w->core, w->now_ns);
    assert_int_equal(world_one(w, 100).status, OK);
    world_close(w);
}

static void test_long_turns_leave_a_wait_for_the_next_stall(void **state)
{
    (void)state;
    stall_after_long_turns(false);
    stall_after_long_turns(true);
}

/* CLI-44: the timers run at last, even if the process stalls in every turn. */
static void test_endless_stalls_do_not_stop_the_timers(void **state)
{
    struct world *w = open_with_unread_answer();

    (void)state;
    for (int turn = 0; turn < 10; turn++) {
        core_tick(w->core, w->now_ns += 1500 * MS_NS);
    }
    assert_int_equal(core_counters(w->core)->completed, 1);
    world_close(w);
}

/* ONCE-2: two replicas are still starting when a write asks for the time, and the third stalls. */
static void test_the_time_is_asked_again_of_those_that_refused(void **state)
{
    struct world *w = world_open(&(struct world_setup){.seed = 1, .prefer = 1});
    struct core_completion done;

    (void)state;
    w->nodes[0].mode = w->nodes[1].mode = NODE_SAYS;
    w->nodes[0].says = w->nodes[1].says = ERR_CLOSED;
    w->nodes[2].mode = NODE_SILENT;
    for (int i = 0; i < WORLD_NODES; i++) {
        w->nodes[i].clock_follows_mode = true;
    }
    world_put(w, "k", "v", 5000);
    while (w->nodes[2].writes == 0) {
        assert_false(world_run(w, w->now_ns + w->delay_ns / 2, &done));
    }
    assert_true(w->nodes[0].writes == 1 && w->nodes[1].writes == 1);
    assert_false(world_run(w, w->now_ns + 4000 * MS_NS, &done));
    assert_true(w->nodes[0].writes + w->nodes[1].writes > 2);
    world_close(w);
}

/* SPC-9: a probe waits for the replica's disk, so a stall makes its round trip seem long. */
static void test_a_quorum_read_does_not_wait_for_a_stalled_disk(void **)
{
    struct world *w = world_open(&(struct world_setup){.seed = 1, .looks = true});
    const uint64_t began_ns = w->now_ns;

    w->core->has_probed_disk = true;
    world_get(w, "k", 2000);
    assert_int_equal(world_one(w, 2000).status, ERR_NOT_FOUND);
    for (uint32_t place = 0; place < WORLD_NODES; place++) {
        w->core->speed.peers[place].round_trip.ns = 2 * w->delay_ns;
    }
    for (uint32_t place = 0; place < WORLD_NODES; place++) {
        w->nodes[place].looks_silently = true;
        w->core->speed.peers[place].round_trip.ns = 600 * MS_NS;
        world_get(w, "k", 2000);
        assert_int_equal(world_one(w, 2000).status, ERR_NOT_FOUND);
        w->nodes[place].looks_silently = false;
        w->core->speed.peers[place].round_trip.ns = 2 * w->delay_ns;
    }
    assert_in_range(w->now_ns - began_ns, 0, 300 * MS_NS);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_long_turns_leave_a_wait_for_the_next_stall),
        cmocka_unit_test(test_endless_stalls_do_not_stop_the_timers),
        cmocka_unit_test(test_the_time_is_asked_again_of_those_that_refused),
        cmocka_unit_test(test_a_quorum_read_does_not_wait_for_a_stalled_disk),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
