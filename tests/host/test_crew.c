// SPDX-License-Identifier: Apache-2.0
/* JOB-6: which thread polls a shard. The shards here echo their packets. One thread plays all
 * workers, so the test decides when each has its turn. */
#include "common/check.h"
#include "common/index_check.h"
#include "common/index_shard.h"
#include "host/net/inbox.h"
#include "host/net/worker_ports.h"
#include "host/run/shard_loop.h"

#include <netinet/in.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <cmocka.h>

enum { WORKERS = 4, HANG_MS = 5000, SHORT = 64, IDLE_BYTES = 64 << 10, INDEX_KEY = 0x1e3779b1 };

struct echo {
    struct arena arena;
    bool is_entered, has_more;
    uint32_t polls, packets;
    uint64_t wake_at_ns, idle_len;
    uint8_t first_byte_when_left; /* of the arena */
};

struct world {
    struct worker_ports ports;
    struct crew crew;
    struct echo echoes[WORKERS];
    struct shard_loop loops[WORKERS];
    struct arena client_arena;
    struct pktio *client;
};

static void poll_echo(void *shard, struct abi_poll *io)
{
    struct echo *e = shard;
    const struct abi_regions *r = &e->arena.regions;

    assert_true(e->is_entered);
    e->polls++;
    e->packets += io->tx_n = io->rx_n;
    for (uint32_t i = 0; i < io->rx_n; i++) {
        io->tx[i] = io->rx[i];
        io->tx[i].off = i * ABI_PACKET_STRIDE;
        memcpy(r->tx + io->tx[i].off, r->rx + io->rx[i].off, io->rx[i].len);
    }
    io->wake_at_ns = e->wake_at_ns;
    io->more = e->has_more;
    io->idle_off = io->notify = 0;
    io->idle_len = e->idle_len;
}

static bool enter_echo(void *shard, bool waits)
{
    struct echo *e = shard;

    assert_false(waits && e->is_entered);
    return !e->is_entered && (e->is_entered = true);
}

/* Another thread may enter at once, and overwrite the shard's packets. */
static bool leave_echo(void *shard)
{
    struct echo *e = shard;

    memset(e->arena.regions.tx, 0xee, (size_t)BURST_MAX * ABI_PACKET_STRIDE);
    e->first_byte_when_left = e->arena.regions.arena[0];
    e->is_entered = false;
    return false;
}

static uint16_t free_port(const struct arena *a)
{
    struct sockaddr_in sa = {0};
    struct pktio *p;

    assert_int_equal(pktio_udp_open("127.0.0.1", 0, &a->regions, &p), OK);
    assert_int_equal(getsockname(p->ops->fd(p), (struct sockaddr *)&sa, &(socklen_t){sizeof(sa)}),
                     0);
    p->ops->close(p);
    return ntohs(sa.sin_port);
}

static int open_world(void **state)
{
    struct world *w = calloc(1, sizeof(*w));
    char why[256];

    assert_int_equal(arena_map(NULL, 0, 1 << 20, &w->client_arena), OK);
    assert_int_equal(pktio_udp_open("127.0.0.1", 0, &w->client_arena.regions, &w->client), OK);
    w->client->packs = true;
    w->ports = (struct worker_ports){.address = "127.0.0.1",
                                     .port = free_port(&w->client_arena),
                                     .workers = WORKERS,
                                     .index_key = INDEX_KEY,
                                     .is_shared = true};
    for (uint32_t i = 0; i < WORKERS; i++) {
        struct echo *e = &w->echoes[i];
        struct shard_loop *l = &w->loops[i];

        assert_int_equal(arena_map(NULL, 0, 1 << 20, &e->arena), OK);
        e->wake_at_ns = UINT64_MAX;
        *l = (struct shard_loop){.shard = e,
                                 .poll = poll_echo,
                                 .enter = enter_echo,
                                 .leave = leave_echo,
                                 .crew = &w->crew,
                                 .worker = i,
                                 .arena = &e->arena,
                                 .notify_fd = -1,
                                 .wake_fd = eventfd(0, EFD_NONBLOCK)};
        assert_int_equal(
            worker_ports_open(&w->ports, i, &e->arena.regions, &l->io, why, sizeof(why)), OK);
        CHECK(l->io != NULL);
        l->io->packs = true;
        crew_join(l);
    }
    *state = w;
    return 0;
}

static int close_world(void **state)
{
    struct world *w = *state;

    for (uint32_t i = 0; i < WORKERS; i++) {
        (void)close(w->loops[i].wake_fd);
        w->loops[i].io->ops->close(w->loops[i].io);
        arena_unmap(&w->echoes[i].arena);
    }
    w->client->ops->close(w->client);
    arena_unmap(&w->client_arena);
    worker_ports_close(&w->ports);
    free(w);
    return 0;
}

/* Sends a short packet for each digit of `workers`. The kernel steers them all to the first. */
static void send_to(struct world *w, const char *workers)
{
    const struct abi_addr to = {.family = 4, .ip = {127, 0, 0, 1}, .port = w->ports.port};
    struct abi_packet out[BURST_MAX];
    uint32_t n = 0;

    for (; workers[n] != '\0'; n++) {
        const uint32_t low =
            index_bits_of_shard((uint32_t)(workers[n] - '0'), WORKERS, true) | INDEX_PARCELS;
        const uint32_t index = index_check(INDEX_KEY, low) << INDEX_CHECK_SHIFT | low;
        uint8_t *p = w->client_arena.regions.tx + (size_t)n * ABI_PACKET_STRIDE;

        out[n] = (struct abi_packet){.off = n * ABI_PACKET_STRIDE, .len = SHORT, .addr = to};
        memset(p, 0, SHORT);
        p[0] = 0x11;
        memcpy(p + INDEX_OFFSET, &index, sizeof(index));
        p[SHORT - 1] = (uint8_t)workers[n];
    }
    w->client->ops->tx(w->client, out, n);
    assert_int_equal(
        poll(&(struct pollfd){w->client->ops->fd(w->loops[workers[0] - '0'].io), POLLIN, 0}, 1,
             HANG_MS),
        1);
}

static void take_turn(struct world *w, uint32_t worker)
{
    struct shard_loop *l = &w->loops[worker];

    l->block.rx_n = pktio_receive(l->io, l->block.rx);
    crew_take_turn(l);
}

/* The echoes of these workers must have come in one train. */
static void expect_echoes(struct world *w, const char *workers)
{
    struct abi_packet in[BURST_MAX];

    assert_int_equal(poll(&(struct pollfd){w->client->ops->fd(w->client), POLLIN, 0}, 1, HANG_MS),
                     1);
    assert_int_equal(w->client->ops->rx(w->client, in), strlen(workers));
    for (size_t i = 0; workers[i] != '\0'; i++) {
        assert_int_equal(in[i].len, SHORT);
        assert_int_equal(w->client_arena.regions.rx[in[i].off + SHORT - 1], workers[i]);
        assert_int_equal(in[i].off / (64 << 10), 0); /* Each train has a buffer of that size. */
    }
}

static bool was_woken(struct world *w, uint32_t worker)
{
    return eventfd_read(w->loops[worker].wake_fd, &(eventfd_t){0}) == 0;
}

static void test_one_thread_serves_a_light_burst(void **state)
{
    struct world *w = *state;

    send_to(w, "20313");
    take_turn(w, 2);
    expect_echoes(w, "20133");
    assert_int_equal(w->loops[2].io->counters.rx_handed, 0);
    for (uint32_t i = 0; i < WORKERS; i++) {
        assert_int_equal(w->echoes[i].polls, 1);
        assert_false(was_woken(w, i));
    }
}

static void test_a_busy_shard_gets_its_packets_in_order(void **state)
{
    struct world *w = *state;

    w->echoes[1].is_entered = true;
    send_to(w, "012");
    take_turn(w, 0);
    expect_echoes(w, "02");
    w->echoes[1].is_entered = false;
    send_to(w, "01");
    take_turn(w, 0);
    expect_echoes(w, "0");
    take_turn(w, 1);
    expect_echoes(w, "11");
}

static void test_a_backlog_goes_to_all_threads(void **state)
{
    struct world *w = *state;

    send_to(w, "01230123012301230123012301230123");
    take_turn(w, 0);
    for (uint32_t i = 1; i < WORKERS; i++) {
        assert_int_equal(w->echoes[i].packets, 0);
        take_turn(w, i);
        assert_int_equal(w->echoes[i].packets, BURST_MAX / WORKERS);
    }
}

static void test_the_last_thread_to_poll_a_shard_keeps_its_timer(void **state)
{
    struct world *w = *state;
    const uint64_t later_ns = UINT64_MAX - 1;

    w->echoes[1].wake_at_ns = later_ns;
    send_to(w, "01");
    take_turn(w, 0);
    assert_int_equal(w->loops[0].block.wake_at_ns, later_ns);
    take_turn(w, 0);
    assert_int_equal(w->loops[0].block.wake_at_ns, later_ns);
    assert_int_equal(w->echoes[1].polls, 1);
    send_to(w, "21");
    take_turn(w, 2);
    take_turn(w, 0);
    assert_int_equal(w->loops[2].block.wake_at_ns, later_ns);
    assert_int_equal(w->loops[0].block.wake_at_ns, UINT64_MAX);
}

static void test_a_timer_that_is_due_is_never_lost(void **state)
{
    struct world *w = *state;

    w->echoes[1].wake_at_ns = 1;
    send_to(w, "01");
    take_turn(w, 0);
    const uint32_t polls = w->echoes[1].polls;

    take_turn(w, 0);
    assert_int_equal(w->echoes[1].polls, polls + 1);
    assert_false(was_woken(w, 1));
    w->echoes[1].is_entered = true;
    take_turn(w, 0);
    assert_true(was_woken(w, 1));
    assert_int_equal(w->loops[0].block.wake_at_ns, UINT64_MAX);
}

static void test_further_output_is_left_to_the_shards_own_thread(void **state)
{
    struct world *w = *state;

    w->echoes[3].has_more = true;
    send_to(w, "03");
    take_turn(w, 0);
    assert_true(was_woken(w, 3));
}

/* STORE-24: the next thread may store a value there. */
static void test_idle_memory_is_dropped_before_the_shard_is_left(void **state)
{
    struct world *w = *state;

    for (uint32_t i = 0; i < 2; i++) {
        w->echoes[i].arena.regions.arena[0] = 1;
        w->echoes[i].idle_len = IDLE_BYTES;
    }
    send_to(w, "01");
    take_turn(w, 0);
    for (uint32_t i = 0; i < 2; i++) {
        assert_int_equal(w->loops[i].dropped, IDLE_BYTES);
        assert_int_equal(w->echoes[i].first_byte_when_left, 0);
    }
}

#define WITH_WORLD(test) cmocka_unit_test_setup_teardown(test, open_world, close_world)

int main(void)
{
    const struct CMUnitTest tests[] = {
        WITH_WORLD(test_one_thread_serves_a_light_burst),
        WITH_WORLD(test_a_busy_shard_gets_its_packets_in_order),
        WITH_WORLD(test_a_backlog_goes_to_all_threads),
        WITH_WORLD(test_the_last_thread_to_poll_a_shard_keeps_its_timer),
        WITH_WORLD(test_a_timer_that_is_due_is_never_lost),
        WITH_WORLD(test_further_output_is_left_to_the_shards_own_thread),
        WITH_WORLD(test_idle_memory_is_dropped_before_the_shard_is_left),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
