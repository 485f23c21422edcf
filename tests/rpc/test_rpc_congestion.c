// SPDX-License-Identifier: Apache-2.0
/* RPC-25: a link with a rate and a queue of limited depth between two endpoints, in virtual time.
 */
#include "sim/faults/replica_plants.h"
#include "tests/rpc/link.h"

enum { MIB = 1 << 20 };

static struct net *slow_net(uint64_t rate, uint64_t depth_ns, size_t ask_n, size_t answer_n)
{
    return net_open(&(struct net_options){
        .rate = rate, .rtt_ns = 40000, .depth_ns = depth_ns, .ask_n = ask_n, .answer_n = answer_n});
}

static uint64_t rate_of(const struct net *n, uint64_t bytes, uint64_t ns)
{
    (void)n;
    return bytes * 1000 / (ns / 1000000);
}

/* A gigabit, a deep queue: the window finds the rate and leaves no more in the queue than it
 * wants to see there; nothing is lost. */
static void a_slow_link_is_filled_and_not_flooded(void **state)
{
    struct net *n = slow_net(125000000, 100 * MS, 100 << 10, 16);
    uint64_t before;

    (void)state;
    net_run(n, 64, 500 * MS);
    before = n->bytes;
    n->ab.queued_top_ns = 0;
    net_run(n, 64, 500 * MS);
    assert_int_equal(n->ab.dropped, 0);
    assert_true(n->ab.queued_top_ns < 12 * MS);
    assert_true(rate_of(n, n->bytes - before, 500 * MS) > 100000000);
    net_close(n);
}

/* The same towards the asker. */
static void long_answers_keep_to_the_rate_too(void **state)
{
    struct net *n = slow_net(125000000, 100 * MS, 64, 100 << 10);
    uint64_t before;

    (void)state;
    net_run(n, 64, 500 * MS);
    before = n->bytes;
    n->ba.queued_top_ns = 0;
    net_run(n, 64, 500 * MS);
    assert_int_equal(n->ba.dropped, 0);
    assert_true(n->ba.queued_top_ns < 12 * MS);
    assert_true(rate_of(n, n->bytes - before, 500 * MS) > 100000000);
    net_close(n);
}

/* A queue too shallow for the target: loss tells what time does not, and little is lost. */
static void a_shallow_queue_is_respected(void **state)
{
    struct net *n = slow_net(125000000, MS, 100 << 10, 16);

    (void)state;
    net_run(n, 64, 1000 * MS);
    assert_true(n->ab.dropped > 0);
    assert_true(n->ab.dropped * 20 < n->ab.sent);
    assert_true(rate_of(n, n->bytes, 1000 * MS) > 80000000);
    net_close(n);
}

/* Many small requests are a flood like any other. */
static void small_requests_are_bounded_by_the_window(void **state)
{
    struct net *n = slow_net(12500000, 50 * MS, 300, 16);

    (void)state;
    net_run(n, 4000, 500 * MS); /* 1.2 MB, ten times what the queue holds */
    n->ab.dropped = n->ab.sent = 0;
    net_run(n, 4000, 500 * MS);
    assert_true(n->ab.dropped * 100 < n->ab.sent);
    assert_true(rate_of(n, n->bytes, 1000 * MS) > 9000000);
    net_close(n);
}

/* A fast link: the window is never in the way. */
static void an_idle_link_is_not_throttled(void **state)
{
    struct net *n = slow_net(UINT64_C(5000000000), 100 * MS, 300, 16);

    (void)state;
    net_run(n, 1000, 20 * MS);
    assert_int_equal(rpc_counters(n->p.a.rpc)->window_cuts, 0);
    assert_int_equal(rpc_counters(n->p.a.rpc)->retransmits, 0);
    assert_int_equal(n->ab.dropped, 0);
    net_close(n);
}

/* The link becomes ten times as fast: soon all of it is used. */
static void more_room_is_found(void **state)
{
    struct net *n = slow_net(12500000, 100 * MS, 100 << 10, 16);
    uint64_t before;

    (void)state;
    net_run(n, 64, 500 * MS);
    n->ab.rate *= 10;
    net_run(n, 64, 500 * MS);
    before = n->bytes;
    net_run(n, 64, 500 * MS);
    assert_true(rate_of(n, n->bytes - before, 500 * MS) > 100000000);
    net_close(n);
}

static struct net *far_net(size_t ask_n, size_t answer_n, struct pair_options pair)
{
    return net_open(&(struct net_options){.rate = 1250000000,
                                          .rtt_ns = 10 * MS,
                                          .depth_ns = 100 * MS,
                                          .ask_n = ask_n,
                                          .answer_n = answer_n,
                                          .pair = pair});
}

/* RPC-22: only the window limits a message. */
static void a_mebibyte_takes_one_round_trip_on_a_warm_session(void **state)
{
    (void)state;
    for (int i = 0; i < 2; i++) {
        struct net *n =
            far_net(i == 1 ? 16 : MIB, i == 1 ? MIB : 16, (struct pair_options){.finds_mtu = true});

        assert_true(net_call(n) > 40 * MS);
        (void)net_call(n);
        assert_in_range(net_call(n) / MS, 10, 11);
        net_close(n);
    }
}

/* RPC-29. With loss, messages stay in reassembly while later ones begin. */
static void no_more_is_begun_than_the_receiver_holds(void **state)
{
    (void)state;
    for (int has_plant = 0; has_plant < 2; has_plant++) {
        struct net *n = far_net(10000, 16, (struct pair_options){.message_max = 10000});

        rpc_plant(n->p.a.rpc, has_plant ? RPC_PLANT_BEGINS_ALL : 0);
        net_run(n, 64, 100 * MS);
        n->ab.loss = 100;
        net_run(n, 64, 200 * MS);
        net_wait(n, 0);
        assert_int_equal(rpc_counters(n->p.b.rpc)->frames_refused != 0, has_plant);
        net_close(n);
    }
}

/* RPC-24: requests that were given up half-way do not keep the receiver's memory from others. */
static void cancelled_requests_make_room(void **state)
{
    struct net *n = far_net(100000, 16, (struct pair_options){.message_max = 100000});
    static uint8_t lost[DATAGRAM_MAX];
    struct rpc_call calls[12];

    (void)state;
    for (int i = 0; i < 12; i++) {
        calls[i] = net_ask(n);
    }
    for (int i = 0; i < 6; i++) {
        assert_true(pair_carry_quiet(&n->p, &n->p.a, &n->p.b) > 0);
        rpc_cancel(n->p.a.rpc, &calls[i]);
        n->in_flight--;
        for (int k = 0; k < 2; k++) { /* CANCEL is in one of these, and is lost. */
            assert_true(pair_take(&n->p, &n->p.a, lost, &(size_t){0}));
        }
    }
    net_wait(n, 0);
    assert_true(rpc_counters(n->p.b.rpc)->frames_refused > 0);
    assert_true(heap_used(n->p.b.heap) < n->p.b.heap_at_start + 100000);
    net_close(n);
}

/* RPC-19, RPC-25: behind mebibytes on a slow link, others wait for the short queue alone. */
static void short_and_medium_messages_overtake(void **state)
{
    struct net *n = slow_net(12500000, 100 * MS, MIB, 16);

    (void)state;
    for (int i = 0; i < 4; i++) {
        (void)net_ask(n);
    }
    net_run(n, 0, 100 * MS);
    for (n->ask_n = 64; n->ask_n < 10000; n->ask_n *= 8) {
        assert_true(net_call(n) < 12 * MS);
    }
    net_close(n);
}

/* Requests whose answers are late, on a session that sends next to nothing. */
static void an_unused_window_is_not_cut(void **state)
{
    struct net *n = far_net(4000, 16, (struct pair_options){0});
    uint32_t window = net_info(&n->p.a).window;

    (void)state;
    (void)net_call(n);
    n->ab.delay_ns += 30 * MS;
    n->ab.loss = 100;
    net_run(n, 2, 2000 * MS);
    assert_true(net_info(&n->p.a).retransmits > 0);
    assert_int_equal(net_info(&n->p.a).window, window);
    net_close(n);
}

/* RPC-23: the receiver is not scheduled for ten round trips, with a mebibyte on its way. */
static void a_pause_is_no_loss(void **state)
{
    struct net *n = far_net(MIB, 16, (struct pair_options){0});

    (void)state;
    (void)net_call(n);
    (void)net_call(n);
    n->ab.free_ns = n->p.now_ns + 90 * MS;
    assert_true(net_call(n) >= 100 * MS);
    assert_in_range(net_info(&n->p.a).retransmits, 1, 4);
    net_close(n);
}

/* Bytes a second that requests of 20 kB get through a link with such jitter in each direction. */
static uint64_t rate_with_jitter(uint64_t jitter_ns, uint32_t loss, unsigned plants)
{
    struct net *n = far_net(20000, 16, (struct pair_options){0});
    const uint64_t ns = 200 * (jitter_ns + 10 * MS);

    rpc_plant(n->p.a.rpc, plants);
    n->ab.jitter_ns = n->ba.jitter_ns = jitter_ns;
    n->ab.loss = loss;
    net_run(n, 4, ns);

    const uint64_t rate = rate_of(n, n->bytes, ns);

    net_wait(n, 0);
    net_close(n);
    return rate;
}

/* RPC-35: fragments that overtake each other do not close the window, and real losses among them
 * are still repaired. */
static void reordering_is_no_loss(void **state)
{
    (void)state;
    for (uint64_t jitter_ns = 2 * MS; jitter_ns < 200 * MS; jitter_ns *= 8) {
        assert_true(rate_with_jitter(jitter_ns, 0, 0) >
                    3 * rate_with_jitter(jitter_ns, 0, RPC_PLANT_REORDERING_IS_LOSS));
        assert_true(rate_with_jitter(jitter_ns, 20, 0) >
                    rate_with_jitter(jitter_ns, 20, RPC_PLANT_REORDERING_IS_LOSS) * 3 / 4);
    }
}

/* RPC-35: the losses at a full queue still cut the window on a path that reorders. */
static void a_shallow_queue_is_respected_despite_reordering(void **state)
{
    struct net *n = slow_net(125000000, MS, 100 << 10, 16);

    (void)state;
    n->ab.jitter_ns = MS / 10;
    net_run(n, 64, 1000 * MS);
    assert_true(n->ab.dropped > 0);
    assert_true(n->ab.dropped * 20 < n->ab.sent);
    assert_true(rate_of(n, n->bytes, 1000 * MS) > 80000000);
    net_close(n);
}

/* Percent of a link of 50 Mbit/s beside a TCP flow, which must get the rest. */
static uint64_t share_beside_tcp(uint64_t depth_ns, bool is_first, unsigned plants)
{
    struct net *n = net_open(&(struct net_options){.rate = 6250000,
                                                   .rtt_ns = 2 * MS,
                                                   .depth_ns = depth_ns,
                                                   .ask_n = 100 << 10,
                                                   .answer_n = 16});
    uint64_t ours, theirs;

    rpc_plant(n->p.a.rpc, plants);
    net_run(n, is_first ? 4 : 0, 100 * MS);
    n->tcp.is_on = true;
    net_run(n, 0, 1000 * MS);
    n->bytes = n->tcp.bytes = 0;
    net_run(n, 4, 7000 * MS);
    ours = n->bytes / (UINT64_C(7) * 62500);
    theirs = n->tcp.bytes / (UINT64_C(7) * 62500);
    print_message("queue of %u ms: %u %%, TCP %u %%\n", (unsigned)(depth_ns / MS), (unsigned)ours,
                  (unsigned)theirs);
    assert_true(theirs >= 30 && ours + theirs >= 90);
    net_close(n);
    return ours;
}

/* A second TCP flow would get half. */
static void the_link_is_shared_with_tcp(void **state)
{
    (void)state;
    assert_true(share_beside_tcp(40 * MS, true, RPC_PLANT_ALWAYS_YIELDS) < 15);
    for (int i = 0; i < 4; i++) {
        assert_true(share_beside_tcp(i < 2 ? 4 * MS : 40 * MS, i % 2 == 0, 0) >= 25);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_slow_link_is_filled_and_not_flooded),
        cmocka_unit_test(long_answers_keep_to_the_rate_too),
        cmocka_unit_test(a_shallow_queue_is_respected),
        cmocka_unit_test(small_requests_are_bounded_by_the_window),
        cmocka_unit_test(an_idle_link_is_not_throttled),
        cmocka_unit_test(more_room_is_found),
        cmocka_unit_test(a_mebibyte_takes_one_round_trip_on_a_warm_session),
        cmocka_unit_test(no_more_is_begun_than_the_receiver_holds),
        cmocka_unit_test(cancelled_requests_make_room),
        cmocka_unit_test(short_and_medium_messages_overtake),
        cmocka_unit_test(an_unused_window_is_not_cut),
        cmocka_unit_test(a_pause_is_no_loss),
        cmocka_unit_test(reordering_is_no_loss),
        cmocka_unit_test(a_shallow_queue_is_respected_despite_reordering),
        cmocka_unit_test(the_link_is_shared_with_tcp),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
