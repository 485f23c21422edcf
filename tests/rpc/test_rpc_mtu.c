// SPDX-License-Identifier: Apache-2.0
/* RPC-27, RPC-28: paths that drop long datagrams, and send no ICMP. */
#include "sim/faults/replica_plants.h"
#include "tests/rpc/link.h"

static struct net *path(size_t ask_n, size_t answer_n)
{
    return net_open(&(struct net_options){.rate = 125000000,
                                          .rtt_ns = MS,
                                          .depth_ns = 100 * MS,
                                          .ask_n = ask_n,
                                          .answer_n = answer_n,
                                          .pair = {.finds_mtu = true}});
}

static void calls_for(struct net *n, uint64_t ns)
{
    for (uint64_t end_ns = n->p.now_ns + ns; n->p.now_ns < end_ns; net_run(n, 0, 5 * MS)) {
        (void)net_call(n);
    }
}

static void each_direction_finds_its_own(void **state)
{
    struct net *n = path(3000, 3000);

    (void)state;
    n->ab.mtu = 1280 - 48;
    n->ba.mtu = 1420 - 28;
    calls_for(n, 300 * MS);
    assert_in_range(net_info(&n->p.a).mtu, n->ab.mtu - 8, n->ab.mtu);
    assert_in_range(net_info(&n->p.b).mtu, n->ba.mtu - 8, n->ba.mtu);
    /* Only probes were lost, and that is no congestion. */
    assert_int_equal(net_info(&n->p.a).retransmits + net_info(&n->p.b).retransmits, 0);
    assert_int_equal(rpc_counters(n->p.a.rpc)->window_cuts, 0);
    assert_int_equal(rpc_counters(n->p.b.rpc)->frames_refused, 0);

    n->ab.mtu = DATAGRAM_DEFAULT;
    net_run(n, 0, 30000 * MS);
    calls_for(n, 10 * MS);
    assert_int_equal(net_info(&n->p.a).mtu, DATAGRAM_DEFAULT);
    net_close(n);
}

static void short_messages_need_no_probes(void **state)
{
    struct net *n = path(100, 100);

    (void)state;
    calls_for(n, 100 * MS);
    assert_int_equal(n->ab.sent, n->done);
    assert_int_equal(n->ba.sent, n->done);
    net_close(n);
}

/* Messages of one datagram, datagrams of many messages, and messages that are half-way. */
static void a_path_that_shrinks_is_noticed(void **state)
{
    static const size_t sizes[] = {100, 1300, 300000};

    (void)state;
    for (int i = 0; i < 12; i++) {
        bool is_back = i % 2 == 1;
        size_t size = sizes[i / 2 % 3];
        struct net *n = path(is_back ? 16 : size, is_back ? size : 16);
        uint32_t depth = size == 100 ? 64 : 2;
        struct end *sender = is_back ? &n->p.b : &n->p.a;
        uint64_t began_ns;

        net_run(n, depth, 10 * MS + MS / 4);
        assert_int_equal(net_info(sender).mtu, DATAGRAM_DEFAULT);
        (is_back ? &n->ba : &n->ab)->mtu = i < 6 ? 1252 : 548;
        began_ns = n->p.now_ns;
        net_run(n, depth, 3 * MS);
        net_wait(n, 0);
        assert_true(n->p.now_ns - began_ns < 450 * MS); /* half of the gateway's timeout */
        assert_int_equal(rpc_counters(n->p.b.rpc)->requests_in, n->done);
        net_close(n);
    }
}

static void without_the_rule_nothing_arrives(void **state)
{
    struct net *n = path(3000, 16);

    (void)state;
    rpc_plant(n->p.a.rpc, RPC_PLANT_MTU_STAYS);
    calls_for(n, 10 * MS);
    n->ab.mtu = 1252;
    (void)net_ask(n);
    net_run(n, 0, 5000 * MS);
    assert_int_equal(n->in_flight, 1);
    net_close(n);
}

static void neither_loss_nor_silence_is_a_narrow_path(void **state)
{
    struct net *n = path(3000, 3000);

    (void)state;
    n->ab.loss = n->ba.loss = 20;
    calls_for(n, 2000 * MS);
    n->ab.loss = 1000;
    net_run(n, 1, 3000 * MS);
    n->ab.loss = 0;
    net_wait(n, 0);
    assert_int_equal(rpc_counters(n->p.a.rpc)->mtu_black_holes, 0);
    assert_int_equal(net_info(&n->p.a).mtu, DATAGRAM_DEFAULT);
    net_close(n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_direction_finds_its_own),
        cmocka_unit_test(short_messages_need_no_probes),
        cmocka_unit_test(a_path_that_shrinks_is_noticed),
        cmocka_unit_test(without_the_rule_nothing_arrives),
        cmocka_unit_test(neither_loss_nor_silence_is_a_narrow_path),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
