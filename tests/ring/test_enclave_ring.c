// SPDX-License-Identifier: Apache-2.0
/* A shard's thread in an enclave, with the real relay behind its rings: which calls it makes, how
 * it keeps time, and where its memory comes from. RING-6, RING-7, RING-11. */
#include "host/net/offer.h"
#include "host/run/relay_loop.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

enum { PACKET = 1400, PACKETS = 5000, MIB = 1 << 20 };

/* What would be an exit, by the thread that makes it. meson.build has the linker divert them. */
static _Thread_local uint64_t calls;
#define COUNTED(type, name, parameters, arguments)                                                 \
    type __real_##name parameters;                                                                 \
    type __wrap_##name parameters;                                                                 \
    type __wrap_##name parameters                                                                  \
    {                                                                                              \
        calls++;                                                                                   \
        return __real_##name arguments;                                                            \
    }
/* NOLINTBEGIN */
COUNTED(int, clock_gettime, (clockid_t c, struct timespec *t), (c, t))
COUNTED(ssize_t, write, (int fd, const void *p, size_t n), (fd, p, n))
COUNTED(int, sched_yield, (void), ())
/* NOLINTEND */

static char dir[64];
static struct offer offer;
static struct handover rings;
static struct arena arena;
static struct pktio *io;
static volatile struct ring_host *host;

static int setup(void **state)
{
    struct abi_regions regions;
    char why[HANDOVER_WHY];

    (void)state;
    (void)snprintf(dir, sizeof(dir), "/tmp/avocado-rings-XXXXXX");
    assert_non_null(mkdtemp(dir));
    assert_int_equal(offer_begin(dir, &offer), OK);
    assert_int_equal(offer_make(&offer, 1), OK);
    assert_int_equal(handover_take_file(dir, offer.name, &rings, why), OK);
    assert_int_equal(offer_accept(&offer, -1), OK);
    assert_int_equal(arena_map_file(rings.arena[0], (uint64_t)16 * MIB, &arena), OK);
    regions = arena.regions;
    assert_int_equal(pktio_ring_open(&rings, 0, &regions, &io), OK);
    arena.backing = (struct arena_backing){io, pktio_ring_reserve, pktio_ring_release};
    host = ring_host_of(offer.h.memory, 0);
    return rmdir(dir);
}

static int teardown(void **state)
{
    (void)state;
    io->ops->close(io);
    arena_unmap(&arena);
    handover_close(&rings);
    handover_close(&offer.h);
    return 0;
}

/* ---- the test plays the host ---- */

static _Atomic uint64_t answered, calls_of_shard;

static void answer(void *shard, struct abi_poll *b)
{
    (void)shard;
    for (b->tx_n = 0; b->tx_n < b->rx_n; b->tx_n++) {
        b->tx[b->tx_n] = (struct abi_packet){.len = PACKET};
    }
    b->wake_at_ns = UINT64_MAX;
    if (b->rx_n > 0) {
        calls_of_shard = calls;
        answered += b->rx_n;
    }
}

static void bring(struct ring *in)
{
    while (ring_reserve(in, PACKET) == NULL) {
        (void)usleep(100);
    }
    ring_add(in, &(struct ring_record){.kind = RING_PACKET, .len = PACKET});
    ring_publish(in);
    if (ring_must_wake(in)) {
        assert_int_equal(write(offer.h.bell_shard[0], "", 1), 1);
    }
}

/* How often the shard waits depends on the scheduler, but it must make no call besides. */
static void a_shard_calls_only_to_wait_and_then_stays_asleep(void **state)
{
    struct shard_loop loop = {.poll = answer, .io = io, .notify_fd = -1};
    struct ring in = ring_of_packets(offer.h.memory, 0, RING_TO_REPLICA);
    struct ring out = ring_of_packets(offer.h.memory, 0, RING_TO_HOST);
    const uint64_t calls_of_a_wait = 3; /* the clock twice, and the host's doorbell */

    (void)state;
    host->naps = 1;
    assert_int_equal(shard_loop_start(&loop), OK);
    for (uint32_t i = 0; i < PACKETS; i++) {
        while (ring_next(&out, &(struct ring_record){0}, &(uint32_t){0})) {
        }
        ring_release(&out);
        (void)ring_doze(&out);
        bring(&in);
        if (i % 10 == 0) {
            (void)usleep(100); /* The shard runs out of work. */
        }
    }
    /* The host's clock stands all the while, and must not keep it awake. */
    while (answered < PACKETS || *(volatile uint32_t *)&in.shared->asleep == 0) {
        (void)usleep(1000);
    }
    shard_loop_stop(&loop);
    assert_in_range(calls_of_shard, 0, calls_of_a_wait * loop.sleeps);
}

static void traffic_pays_for_spinning(void **state)
{
    struct ring in = ring_of_packets(offer.h.memory, 0, RING_TO_REPLICA);
    struct abi_packet got[BURST_MAX];

    (void)state;
    bring(&in);
    assert_false(io->ops->spin(io, UINT64_MAX)); /* It has earned nothing, and does not look. */
    assert_int_equal(io->ops->rx(io, got), 1);
    io->ops->wake(io);
    assert_true(io->ops->spin(io, UINT64_MAX));
    host->now_ns = 7;
    assert_true(io->ops->spin(io, 7));
    assert_false(io->ops->spin(io, 8));
}

static void time_goes_on_while_the_host_sleeps(void **state)
{
    const uint64_t hour = UINT64_C(3600000000000), ms = 1000000;

    (void)state;
    host->now_ns = hour;
    assert_int_equal(io->ops->now(io), hour);
    io->ops->wait(io, ms);
    assert_int_equal(io->ops->now(io), hour + ms);
    host->now_ns = hour + 1; /* read before the wait ended, and written late */
    assert_int_equal(io->ops->now(io), hour + ms);
    host->now_ns = 100 * hour;
    assert_int_equal(io->ops->now(io), 100 * hour);
    host->now_ns = 2 * hour; /* It has stopped lying. */
    assert_int_equal(io->ops->now(io), 2 * hour);
}

/* ---- the relay is the host ---- */

static uint64_t allocated(void)
{
    struct stat st;

    assert_int_equal(fstat(rings.arena[0], &st), 0);
    return (uint64_t)st.st_blocks * 512;
}

static void the_host_allocates_and_frees_the_arena(void **state)
{
    static struct relay_loop relay;

    (void)state;
    assert_int_equal(relay_loop_init(&relay, &offer.h, 0), OK);
    assert_int_equal(pktio_udp_open("127.0.0.1", 0, &relay.regions, &relay.io), OK);
    assert_int_equal(relay_loop_start(&relay, offer.h.bell_shard[0]), OK);
    assert_true(arena_needs_reserving(&arena) && allocated() < MIB);
    assert_true(arena_reserve(&arena, 0, (uint64_t)8 * MIB));
    assert_true(allocated() >= (uint64_t)8 * MIB);
    assert_int_equal(arena_drop(&arena, 0, (uint64_t)8 * MIB), 8 * MIB);
    assert_false(arena_reserve(&arena, INT64_MAX, MIB)); /* No file is so long. */
    assert_int_equal(arena_faults(&arena), 1);
    assert_true(allocated() < MIB);
    relay_loop_stop(&relay);
    relay.io->ops->close(relay.io);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_shard_calls_only_to_wait_and_then_stays_asleep),
        TEST(traffic_pays_for_spinning),
        TEST(time_goes_on_while_the_host_sleeps),
        TEST(the_host_allocates_and_frees_the_arena),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
