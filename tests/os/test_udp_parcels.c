// SPDX-License-Identifier: Apache-2.0
/* RPC-36: packets pass the loopback in parcels, and arrive as they were sealed. */
#include "common/arithmetic.h"
#include "common/index_shard.h"
#include "common/prng.h"
#include "os/net/udp_parcels.h"

#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

enum { SHARDS = 8, HANG_MS = 5000, PING = 41, ANY_PATH = 545 };

struct world {
    int from, to;
    union udp_name name;
    struct udp_counters counters;
    struct udp_sender sender;
    struct udp_receiver receiver;
    uint32_t n, lens[UDP_BATCH];
    uint8_t sealed[UDP_BATCH][DATAGRAM_MAX], slots[UDP_BATCH][DATAGRAM_MAX];
    uint8_t buffers[UDP_BATCH * UDP_BUFFER];
};

/* What the kernel has carried. A train counts as one message. */
struct carried {
    uint32_t messages, datagrams, bytes, longest;
};

static int open_world(void **state)
{
    struct world *w = calloc(1, sizeof(*w));
    socklen_t n = sizeof(w->name);

    w->name.v4 = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    w->from = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0);
    w->to = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0);
    assert_int_equal(bind(w->to, &w->name.sa, sizeof(w->name.v4)), 0);
    assert_int_equal(getsockname(w->to, &w->name.sa, &n), 0);
    udp_receiver_init(&w->receiver, w->to, w->buffers);
    udp_sender_init(&w->sender);
    w->sender.packs = true;
    *state = w;
    return 0;
}

static int close_world(void **state)
{
    struct world *w = *state;

    (void)close(w->from);
    (void)close(w->to);
    free(w);
    return 0;
}

static uint32_t index_of(uint32_t shard)
{
    return index_bits_of_shard(shard, SHARDS, true) | INDEX_PARCELS;
}

/* Byte 8 of a packet is its place in the burst. The rest of its slot is not zero. */
static void queue(struct world *w, uint32_t index, uint32_t len)
{
    uint8_t *p = w->sealed[w->n];

    memset(p, (int)(0x80 + w->n), DATAGRAM_MAX);
    memcpy(p, (const uint8_t[]){0x11, 1, 0, 0}, INDEX_OFFSET);
    memcpy(p + INDEX_OFFSET, &index, sizeof(index));
    p[8] = (uint8_t)w->n;
    memcpy(w->slots[w->n], p, DATAGRAM_MAX);
    w->sender.packets[w->n] = (struct udp_departing){
        .p = w->slots[w->n], .len = len, .name_len = sizeof(w->name.v4), .name = w->name};
    w->lens[w->n++] = len;
}

/* Every packet must arrive once and unchanged, and those of one shard in their order. */
static void expect_packets(struct world *w)
{
    uint32_t seen = 0, next[SHARDS] = {0};

    for (uint32_t i = 0; i < w->n; i++) {
        struct udp_arrived a;

        assert_true(udp_pending(&w->receiver) ||
                    poll(&(struct pollfd){w->to, POLLIN, 0}, 1, HANG_MS) == 1);
        assert_int_equal(udp_receive(&w->receiver, w->to, &a, 1, &w->counters), 1);
        const struct bytes packet = {w->buffers + a.off, a.len};
        const uint32_t place = packet.p[8], shard = index_shard(index_of_datagram(packet), SHARDS);

        assert_in_range(place, next[shard], w->n - 1);
        assert_int_equal(packet.n, w->lens[place]);
        assert_memory_equal(packet.p, w->sealed[place], packet.n);
        assert_int_equal(seen >> place & 1, 0);
        seen |= UINT32_C(1) << place;
        next[shard] = place + 1;
    }
    assert_int_equal(udp_receive(&w->receiver, w->to, &(struct udp_arrived){0}, 1, &w->counters),
                     0);
}

static struct carried carry(struct world *w)
{
    struct udp_sender *s = &w->sender;
    struct carried c = {0};

    memset(s->msgs, 0, sizeof(s->msgs));
    s->n = w->n;
    assert_true(udp_send(s, w->from, &w->counters));
    for (; c.messages < UDP_BATCH && s->msgs[c.messages].msg_len != 0; c.messages++) {
        const struct mmsghdr *m = &s->msgs[c.messages];

        c.datagrams += (uint32_t)m->msg_hdr.msg_iovlen;
        c.bytes += m->msg_len;
        c.longest = (uint32_t)greater(c.longest, m->msg_hdr.msg_iov[0].iov_len);
    }
    expect_packets(w);
    w->n = 0;
    return c;
}

static void queue_five(struct world *w, uint32_t without_bits)
{
    static const uint32_t lens[] = {300, 200, 520, 100, 90};

    for (uint32_t i = 0; i < countof(lens); i++) {
        queue(w, index_of(i) & ~without_bits, lens[i]);
    }
}

static void test_a_burst_for_many_shards_is_one_train(void **state)
{
    queue_five(*state, 0);
    const struct carried c = carry(*state);

    assert_int_equal(c.messages, 1);
    assert_int_equal(c.datagrams, 3);
    assert_int_equal(c.bytes, 520 + 520 + 190);
}

static void test_a_shard_with_a_backlog_has_its_own_train(void **state)
{
    queue(*state, index_of(0), 1350);
    queue(*state, index_of(1), 100);
    queue(*state, index_of(0), 1400);
    queue(*state, index_of(2), 100);
    queue(*state, index_of(0), 700);
    const struct carried c = carry(*state);

    assert_int_equal(c.messages, 2);
    assert_int_equal(c.bytes, 1400 + 1400 + 700 + 200);
}

static void test_receivers_of_release_0_8_get_no_parcels(void **state)
{
    struct world *w = *state;

    queue_five(w, INDEX_SHARED_PORT); /* a client, with any generation */
    assert_int_equal(carry(w).datagrams, 5);
    queue_five(w, INDEX_PARCELS); /* a node behind an older host, or DPDK */
    assert_int_equal(carry(w).datagrams, 5);
    w->sender.packs = false; /* a cluster at level 7 */
    queue_five(w, 0);
    assert_int_equal(carry(w).datagrams, 5);
}

/* RPC-27 */
static void test_a_probe_of_the_mtu_takes_nothing_with_it(void **state)
{
    struct world *w = *state;

    queue(w, index_of(7), PING);
    queue_five(w, 0);
    assert_int_equal(carry(w).datagrams, 6);
    queue(w, index_of(7), 1004);
    queue_five(w, 0);
    assert_int_equal(carry(w).datagrams, 6);
    queue_five(w, 0);
    assert_int_equal(carry(w).datagrams, 3);
}

static void test_nothing_is_padded_without_trains(void **state)
{
    struct world *w = *state;

    w->sender.has_trains = false;
    queue_five(w, 0);
    assert_int_equal(carry(w).bytes, 500 + 520 + 190);
}

static void test_any_burst_arrives_within_the_limits(void **state)
{
    static const uint32_t longest_lens[] = {60, 300, 1400, 2500};
    struct world *w = *state;
    struct prng prng = {1};

    for (uint32_t round = 0; round < 2000; round++) {
        const uint64_t shards = 1 + prng_below(&prng, SHARDS);
        const uint32_t most = longest_lens[round % countof(longest_lens)];
        uint32_t bytes = 0, longest = ANY_PATH;

        for (uint64_t n = 1 + prng_below(&prng, UDP_BATCH); n > 0; n--) {
            const uint32_t len = PING + 1 + (uint32_t)prng_below(&prng, most);

            queue(w, index_of((uint32_t)prng_below(&prng, shards)), len);
            bytes += len;
            longest = (uint32_t)greater(longest, len);
        }
        const struct carried c = carry(w);

        assert_in_range(c.bytes, bytes, bytes + bytes / 2);
        assert_in_range(c.longest, PING, longest);
    }
}

/* The RPC layer then refuses the datagram, because its reserved bytes are not zero. */
static void test_a_false_length_leaves_the_datagram_as_it_is(void **state)
{
    uint8_t datagram[100];

    (void)state;
    for (uint32_t said = 0; said <= UINT16_MAX; said++) {
        const bool is_valid = said >= 32 && said <= sizeof(datagram);
        uint32_t len = 0;

        memset(datagram, 0x11, sizeof(datagram));
        datagram[2] = (uint8_t)said;
        datagram[3] = (uint8_t)(said >> 8);
        assert_int_equal(udp_unpack((struct mbytes){datagram, sizeof(datagram)}, &len),
                         is_valid ? said : sizeof(datagram));
        assert_int_equal(len, is_valid ? said : sizeof(datagram));
        assert_int_equal(datagram[2] | datagram[3] << 8, is_valid ? 0 : said);
    }
}

#define WITH_WORLD(test) cmocka_unit_test_setup_teardown(test, open_world, close_world)

int main(void)
{
    const struct CMUnitTest tests[] = {
        WITH_WORLD(test_a_burst_for_many_shards_is_one_train),
        WITH_WORLD(test_a_shard_with_a_backlog_has_its_own_train),
        WITH_WORLD(test_receivers_of_release_0_8_get_no_parcels),
        WITH_WORLD(test_a_probe_of_the_mtu_takes_nothing_with_it),
        WITH_WORLD(test_nothing_is_padded_without_trains),
        WITH_WORLD(test_any_burst_arrives_within_the_limits),
        cmocka_unit_test(test_a_false_length_leaves_the_datagram_as_it_is),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
