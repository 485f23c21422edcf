// SPDX-License-Identifier: Apache-2.0
/* RPC-34: workers that share a port get exactly the datagrams that name them. */
#include "common/index_shard.h"
#include "host/net/inbox.h"
#include "host/net/worker_ports.h"
#include "host/run/arena.h"

#include <netinet/in.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

enum { WORKERS = 3, LEN = 64, HANG_MS = 5000 };

struct world {
    struct worker_ports ports;
    struct arena arenas[WORKERS + 1]; /* The last of these two belongs to the sender. */
    struct pktio *io[WORKERS + 1];
};

static uint16_t port_of(const struct pktio *p)
{
    struct sockaddr_in sa = {0};
    socklen_t n = sizeof(sa);

    assert_int_equal(getsockname(p->ops->fd(p), (struct sockaddr *)&sa, &n), 0);
    return ntohs(sa.sin_port);
}

static int open_world(void **state)
{
    struct world *w = calloc(1, sizeof(*w));
    struct pktio *trial;
    char why[256];

    for (uint32_t i = 0; i <= WORKERS; i++) {
        assert_int_equal(arena_map(NULL, 0, 1 << 20, &w->arenas[i]), OK);
    }
    assert_int_equal(pktio_udp_open("127.0.0.1", 0, &w->arenas[WORKERS].regions, &w->io[WORKERS]),
                     OK);
    assert_int_equal(pktio_udp_open("127.0.0.1", 0, &w->arenas[0].regions, &trial), OK);
    w->ports = (struct worker_ports){
        .address = "127.0.0.1", .port = port_of(trial), .workers = WORKERS, .is_shared = true};
    trial->ops->close(trial);
    for (uint32_t i = 0; i < WORKERS; i++) {
        assert_int_equal(
            worker_ports_open(&w->ports, i, &w->arenas[i].regions, &w->io[i], why, sizeof(why)),
            OK);
        assert_int_equal(port_of(w->io[i]), w->ports.port);
    }
    *state = w;
    return 0;
}

static int close_world(void **state)
{
    struct world *w = *state;

    for (uint32_t i = 0; i <= WORKERS; i++) {
        w->io[i]->ops->close(w->io[i]);
        arena_unmap(&w->arenas[i]);
    }
    worker_ports_close(&w->ports);
    free(w);
    return 0;
}

/* Sends one train of n datagrams, which are for the workers in turn from `first` on. */
static void send_train(struct world *w, uint32_t first, uint32_t n)
{
    const struct abi_addr to = {.family = 4, .ip = {127, 0, 0, 1}, .port = w->ports.port};
    struct abi_packet out[BURST_MAX];

    for (uint32_t i = 0; i < n; i++) {
        const uint32_t index = 0xabc00000 |
                               index_bits_of_shard((first + i) % WORKERS, WORKERS, true) |
                               INDEX_SLOT_MASK;

        out[i] = (struct abi_packet){.off = i * ABI_PACKET_STRIDE, .len = LEN, .addr = to};
        memcpy(w->arenas[WORKERS].regions.tx + out[i].off + INDEX_OFFSET, &index, sizeof(index));
    }
    w->io[WORKERS]->ops->tx(w->io[WORKERS], out, n);
}

/* Waits as the loop of a worker does. */
static void expect_datagrams(struct world *w, uint32_t worker, uint32_t wanted)
{
    struct pktio *io = w->io[worker];
    struct pollfd fds[] = {{io->ops->fd(io), POLLIN, 0}, {inbox_fd(io->inbox), POLLIN, 0}};
    struct abi_packet in[BURST_MAX];

    while (wanted > 0) {
        uint32_t n;

        assert_true(pktio_nap(io) == 0 || poll(fds, 2, HANG_MS) > 0);
        n = pktio_receive(io, in);
        assert_in_range(n, 0, wanted);
        for (uint32_t i = 0; i < n; i++) {
            const struct bytes datagram = {w->arenas[worker].regions.rx + in[i].off, in[i].len};

            assert_int_equal(datagram.n, LEN);
            assert_int_equal(index_shard(index_of_datagram(datagram), WORKERS), worker);
            assert_int_equal(in[i].addr.port, port_of(w->io[WORKERS]));
        }
        wanted -= n;
    }
    assert_int_equal(pktio_receive(io, in), 0);
    assert_int_equal(poll(fds, 2, 0), 0);
}

static void test_the_kernel_steers_single_datagrams(void **state)
{
    struct world *w = *state;

    for (uint32_t i = 0; i < WORKERS; i++) {
        send_train(w, i, 1);
        expect_datagrams(w, i, 1);
        assert_int_equal(w->io[i]->counters.rx_handed, 0);
    }
}

/* Clients before release 0.8 send such trains, and network cards make them. */
static void test_a_mixed_train_wakes_all_its_workers(void **state)
{
    struct world *w = *state;

    assert_true(inbox_doze(w->io[0]->inbox));
    send_train(w, 1, 10 * WORKERS);
    expect_datagrams(w, 1, 10);
    assert_int_equal(poll(&(struct pollfd){inbox_fd(w->io[0]->inbox), POLLIN, 0}, 1, HANG_MS), 1);
    expect_datagrams(w, 0, 10);
    expect_datagrams(w, 2, 10);
}

static void test_a_full_inbox_loses_datagrams_and_recovers(void **state)
{
    struct world *w = *state;
    struct pktio_counters *counters = &w->io[0]->counters;

    for (int i = 0; i < 100000 && counters->rx_dropped == 0; i++) {
        send_train(w, 0, 2);
        expect_datagrams(w, 0, 1);
    }
    assert_int_equal(counters->rx_dropped, 1);
    expect_datagrams(w, 1, (uint32_t)counters->rx_handed);
    send_train(w, 0, 2);
    expect_datagrams(w, 0, 1);
    expect_datagrams(w, 1, 1);
}

static void test_a_second_node_cannot_share_the_port(void **state)
{
    struct world *w = *state;
    struct worker_ports other = w->ports;
    struct pktio *io;
    char why[256];

    assert_int_equal(worker_ports_open(&other, 0, &w->arenas[0].regions, &io, why, sizeof(why)),
                     ERR_IO);
    assert_non_null(strstr(why, "free the port"));
    worker_ports_close(&other);
}

static void test_an_index_names_its_shard_and_its_worker(void **state)
{
    (void)state;
    for (uint32_t shards = 1; shards <= SHARDS_MAX; shards++) {
        for (uint32_t shard = 0; shard < shards; shard++) {
            for (uint32_t workers = 1; workers <= shards; workers++) {
                if (shards % workers == 0) {
                    assert_int_equal(index_shard(index_bits_of_shard(shard, shards, true), workers),
                                     shard / (shards / workers));
                }
            }
        }
    }
}

#define WITH_WORLD(test) cmocka_unit_test_setup_teardown(test, open_world, close_world)

int main(void)
{
    const struct CMUnitTest tests[] = {
        WITH_WORLD(test_the_kernel_steers_single_datagrams),
        WITH_WORLD(test_a_mixed_train_wakes_all_its_workers),
        WITH_WORLD(test_a_full_inbox_loses_datagrams_and_recovers),
        WITH_WORLD(test_a_second_node_cannot_share_the_port),
        cmocka_unit_test(test_an_index_names_its_shard_and_its_worker),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
