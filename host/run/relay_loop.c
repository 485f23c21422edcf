// SPDX-License-Identifier: Apache-2.0
#include "host/run/relay_loop.h"

#include "common/arithmetic.h"
#include "host/net/bell.h"
#include "host/net/inbox.h"
#include "host/run/clock_watch.h"
#include "host/shm/shm.h"
#include "os/clock.h"
#include "os/net/udp_batch.h"
#include "os/patience.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

enum { NAP_NS = 100000 }; /* while the replica is awake */

/* While the replica sleeps, whoever wakes first rings. This outlasts an idle group's pauses. */
static const uint64_t SLEEP_NS = 3000000000;

/* RING-7 */
static void tell_time(struct relay_loop *l)
{
    if (l->host != NULL) {
        const uint64_t now_ns = clock_now_ns();

        l->host->now_ns = now_ns;
        if (clock_watch(&l->clocks, now_ns)) {
            l->host->clocks = l->clocks;
        }
    }
}

enum err relay_loop_init(struct relay_loop *l, const struct handover *h, uint32_t shard)
{
    uint64_t bytes = (uint64_t)UDP_BATCH * UDP_BUFFER + SHM_BURST_BYTES; /* trains arrive whole */
    void *rx = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    if (rx == MAP_FAILED) {
        return ERR_IO;
    }
    l->to_replica = ring_of_packets(h->memory, shard, RING_TO_REPLICA);
    l->to_host = ring_of_packets(h->memory, shard, RING_TO_HOST);
    l->host = h->is_enclave ? ring_host_of(h->memory, shard) : NULL;
    l->arena = h->arena[shard];
    l->clocks = (struct clock_offsets){0};
    tell_time(l);
    l->rx = rx;
    l->rx_bytes = bytes;
    l->regions = (struct abi_regions){
        .rx = rx, .rx_bytes = bytes, .tx = l->to_host.data, .tx_bytes = l->to_host.size};
    return OK;
}

/* From the network to the replica. */
static bool bring(struct relay_loop *l)
{
    struct abi_packet in[BURST_MAX];
    uint32_t n = pktio_receive(l->io, in);

    for (uint32_t i = 0; i < n; i++) {
        struct ring_record r = {.kind = RING_PACKET, .len = in[i].len, .addr = in[i].addr};
        uint8_t *to = ring_reserve(&l->to_replica, r.len);

        if (to == NULL) {
            l->ring_full++;
            continue;
        }
        memcpy(to, l->regions.rx + in[i].off, r.len);
        ring_add(&l->to_replica, &r);
    }
    if (n > 0) {
        tell_time(l); /* A time to live must not begin before its write has arrived. */
        ring_publish(&l->to_replica);
        if (ring_must_wake(&l->to_replica)) {
            bell_ring(l->bell);
        }
    }
    return n > 0;
}

/* RING-11 */
static void change_arena(const struct relay_loop *l, enum ring_kind kind, const uint8_t *payload)
{
    struct ring_range r;

    memcpy(&r, payload, sizeof(r));
    if (kind == RING_RESERVE) {
        int err;

        do {
            err = posix_fallocate(l->arena, (off_t)r.off, (off_t)r.len);
        } while (err == EINTR);
        l->host->reserved = r.number << 1 | (err == 0);
    } else {
        (void)fallocate(l->arena, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)r.off,
                        (off_t)r.len);
    }
}

/* From the replica to the network; the packets are sent from where they lie. */
static bool take_away(struct relay_loop *l)
{
    struct abi_packet out[BURST_MAX];
    struct ring_record r;
    uint32_t n = 0, off;

    while (n < BURST_MAX && ring_next(&l->to_host, &r, &off)) {
        if (r.kind == RING_PACKET) {
            out[n++] = (struct abi_packet){.off = off, .len = r.len, .addr = r.addr};
        } else if (l->host != NULL && (r.kind == RING_RESERVE || r.kind == RING_RELEASE) &&
                   r.len == sizeof(struct ring_range)) {
            change_arena(l, (enum ring_kind)r.kind, l->to_host.data + off);
        }
    }
    if (n > 0) {
        l->io->ops->tx(l->io, out, n);
    }
    ring_release(&l->to_host);
    return n > 0;
}

static bool replica_sleeps(const struct relay_loop *l)
{
    return *(const volatile uint32_t *)&l->to_replica.shared->asleep != 0;
}

/* RING-6 */
static void tell_naps(const struct relay_loop *l, bool naps)
{
    if (l->host != NULL) {
        l->host->naps = naps;
    }
}

static void rest(struct relay_loop *l)
{
    uint64_t longest = replica_sleeps(l) ? SLEEP_NS : NAP_NS;
    struct epoll_event events[2];
    int n;

    tell_naps(l, longest == NAP_NS);
    if (!ring_doze(&l->to_host)) {
        return;
    }
    longest = lesser(longest, pktio_nap(l->io));
    n = patience_wait_noting(&l->is_coarse, l->epoll_fd, events, 2, longest);
    for (int i = 0; i < n; i++) {
        if (events[i].data.fd == l->bell && !bell_clear(l->bell)) {
            atomic_store(&l->stop, true);
        }
    }
    ring_awake(&l->to_host);
}

static bool looks(const struct relay_loop *l, uint64_t since_ns)
{
    uint64_t now = clock_now_ns();

    return now - since_ns < courtesy_patience(&l->courtesy, now);
}

static void *run(void *self)
{
    struct relay_loop *l = self;
    uint64_t since = clock_now_ns();

    while (!atomic_load_explicit(&l->stop, memory_order_relaxed)) {
        bool moved = take_away(l);

        tell_time(l);
        moved |= bring(l);
        if (moved) {
            uint64_t now = clock_now_ns();

            courtesy_waited(&l->courtesy, now - since);
            since = now;
        }
        /* Right after a hand-over the socket is empty as a rule, so the replica goes first. */
        if (looks(l, since) || (!moved && l->polling == SHARD_LOOP_BUSY)) {
            courtesy_yield(&l->courtesy); /* to the replica, if it waits for this core */
        } else if (!moved) {
            rest(l);
        }
    }
    return NULL;
}

static enum err watch(struct relay_loop *l, int fd)
{
    struct epoll_event e = {.events = EPOLLIN, .data = {.fd = fd}};

    return epoll_ctl(l->epoll_fd, EPOLL_CTL_ADD, fd, &e) == 0 ? OK : ERR_IO;
}

enum err relay_loop_start(struct relay_loop *l, int bell)
{
    l->bell = bell;
    l->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    if (l->epoll_fd < 0) {
        return ERR_IO;
    }
    TRY(watch(l, l->bell));
    if (l->io->ops->fd != NULL) {
        TRY(watch(l, l->io->ops->fd(l->io)));
    }
    if (l->io->inbox != NULL) {
        TRY(watch(l, inbox_fd(l->io->inbox)));
    }
    errno = pthread_create(&l->thread, NULL, run, l);
    return errno == 0 ? OK : ERR_IO;
}

void relay_loop_stop(struct relay_loop *l)
{
    atomic_store(&l->stop, true);
    (void)shutdown(l->bell, SHUT_RDWR); /* ends a sleep */
    (void)pthread_join(l->thread, NULL);
    (void)close(l->epoll_fd);
    (void)munmap(l->rx, l->rx_bytes);
}
