// SPDX-License-Identifier: Apache-2.0
/* What kernels refuse on a bad day: full send buffers, routes that carry no trains, calls that are
 * younger than they are. The socket layer of these tests refuses on demand. */
#include "host/net/addr.h"
#include "host/net/pktio.h"
#include "host/run/arena.h"
#include "host/run/shard_loop.h"
#include "os/net/udp_batch.h"

#include <arpa/inet.h>
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

static struct {
    unsigned full;          /* calls that find the buffer full */
    uint16_t narrow;        /* port (network order) to which no train goes; 0: none */
    unsigned calls, trains; /* trains: that the kernel was asked to carry */
    unsigned sent[16];      /* how often the datagram that begins with this byte left */
} layer;

/* In the place of glibc's. */
int sendmmsg(int fd, struct mmsghdr *vmessages, unsigned vlen, int flags)
{
    unsigned good = 0;
    long sent;

    layer.calls++;
    if (layer.full > 0) {
        layer.full--;
        errno = EAGAIN;
        return -1;
    }
    for (; good < vlen; good++) {
        const struct msghdr *h = &vmessages[good].msg_hdr;
        const struct sockaddr_in *to = h->msg_name;

        layer.trains += h->msg_iovlen > 1;
        if (h->msg_iovlen > 1 && to->sin_port == layer.narrow) {
            break;
        }
    }
    if (good == 0) {
        errno = EMSGSIZE;
        return -1;
    }
    sent = syscall(SYS_sendmmsg, fd, vmessages, good, flags);
    for (long i = 0; i < sent; i++) {
        for (size_t k = 0; k < vmessages[i].msg_hdr.msg_iovlen; k++) {
            layer.sent[*(const uint8_t *)vmessages[i].msg_hdr.msg_iov[k].iov_base % 16]++;
        }
    }
    return (int)sent;
}

/* Of Linux 5.11. */
int epoll_pwait2(int fd, struct epoll_event *events, int maxevents, const struct timespec *timeout,
                 const sigset_t *ss)
{
    (void)fd;
    (void)events;
    (void)maxevents;
    (void)timeout;
    (void)ss;
    errno = ENOSYS;
    return -1;
}

static int setup(void **state)
{
    (void)state;
    memset(&layer, 0, sizeof(layer));
    return 0;
}

static int bound(uint16_t *ret_port)
{
    struct sockaddr_in sa = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t n = sizeof(sa);
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0);

    assert_int_equal(bind(fd, (const struct sockaddr *)&sa, sizeof(sa)), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&sa, &n), 0);
    *ret_port = sa.sin_port;
    return fd;
}

/* The shard goes on at once, and what was accepted for one is never sent again for another. */
static void a_full_buffer_costs_the_burst_and_no_more(void **state)
{
    struct abi_packet out[3];
    struct arena a;
    struct pktio *io;
    uint16_t port;
    int to = bound(&port);

    (void)state;
    assert_int_equal(arena_map(NULL, 0, 1 << 20, &a), OK);
    assert_int_equal(pktio_udp_open("127.0.0.1", 0, &a.regions, &io), OK);
    for (uint32_t i = 0; i < 3; i++) {
        a.regions.tx[(size_t)i * 2048] = (uint8_t)(i + 1);
        out[i] = (struct abi_packet){
            .off = i * 2048, .len = 100 + i, .addr = {.family = 4, .port = ntohs(port)}};
        memcpy(out[i].addr.ip, (const uint8_t[]){127, 0, 0, 1}, 4);
    }
    layer.full = 6;
    io->ops->tx(io, out, 3);
    assert_int_equal(layer.calls, 1);
    assert_int_equal(io->counters.tx_dropped, 3);
    layer.full = 0;
    io->ops->tx(io, out, 3);
    for (uint32_t i = 1; i <= 3; i++) {
        assert_int_equal(layer.sent[i], 1);
    }
    assert_int_equal(io->counters.tx_packets, 3);
    assert_int_equal(io->counters.tx_dropped, 3);
    io->ops->close(io);
    arena_unmap(&a);
    (void)close(to);
}

static void send_two(struct udp_sender *s, int fd, uint16_t port)
{
    static uint8_t bytes[1400];
    struct udp_counters counters = {0};
    const union udp_name name = {
        .v4 = {.sin_family = AF_INET, .sin_port = port, .sin_addr = {htonl(INADDR_LOOPBACK)}}};

    for (uint32_t i = 0; i < 2; i++) {
        s->packets[s->n++] = (struct udp_departing){
            .p = bytes, .len = sizeof(bytes), .name_len = sizeof(name.v4), .name = name};
    }
    assert_true(udp_send(s, fd, &counters));
}

/* One client behind a tunnel must not cost all others their trains. */
static void a_narrow_way_is_narrow_for_itself(void **state)
{
    static struct udp_sender s;
    uint16_t own, narrow, wide;
    int fd = bound(&own), a = bound(&narrow), b = bound(&wide);

    (void)state;
    udp_sender_init(&s);
    layer.narrow = narrow;
    send_two(&s, fd, narrow);
    assert_int_equal(layer.trains, 1);
    send_two(&s, fd, narrow); /* it is known now */
    assert_int_equal(layer.trains, 1);
    send_two(&s, fd, wide);
    assert_int_equal(layer.trains, 2);
    assert_int_equal(s.sent, 6);
    assert_int_equal(s.dropped, 0);
    layer.narrow = 0; /* the route has changed: that is noticed after a while */
    for (uint32_t i = 0; i < UDP_NARROW_N / 2; i++) {
        send_two(&s, fd, narrow);
    }
    assert_int_equal(layer.trains, 3);
    (void)close(fd);
    (void)close(a);
    (void)close(b);
}

static void count_turns(void *turns, struct abi_poll *io)
{
    atomic_fetch_add((atomic_uint *)turns, 1);
    io->wake_at_ns = io->now_ns + 10000000;
    io->more = io->notify = 0;
    io->tx_n = 0;
}

/* Every 10 ms, and not as often as it can. */
static void a_shard_sleeps_on_old_kernels(void **state)
{
    atomic_uint turns = 0;
    struct shard_loop loop = {.shard = &turns, .poll = count_turns, .notify_fd = -1};
    struct arena a;

    (void)state;
    assert_int_equal(arena_map(NULL, 0, 1 << 20, &a), OK);
    assert_int_equal(pktio_udp_open("127.0.0.1", 0, &a.regions, &loop.io), OK);
    assert_int_equal(shard_loop_start(&loop), OK);
    (void)usleep(200000);
    shard_loop_stop(&loop);
    assert_in_range(turns, 1, 40);
    loop.io->ops->close(loop.io);
    arena_unmap(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_full_buffer_costs_the_burst_and_no_more, setup),
        cmocka_unit_test_setup(a_narrow_way_is_narrow_for_itself, setup),
        cmocka_unit_test_setup(a_shard_sleeps_on_old_kernels, setup),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
