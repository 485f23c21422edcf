// SPDX-License-Identifier: Apache-2.0
/* A shard's UDP socket, with links in shared memory to those on its machine that talk much. */
#include "host/net/addr.h"
#include "host/net/pktio.h"
#include "host/shm/shm.h"
#include "os/clock.h"
#include "os/net/udp_batch.h"

#include <errno.h>
#include <stdlib.h>

/* Datagrams of links are copied behind what the socket receives into. */
static const uint32_t COPIES_OFF = UDP_BATCH * UDP_BUFFER;
/* The kernel is asked after this pause, or at every turn for a while after the socket was used. */
static const uint64_t KERNEL_PAUSE_NS = 50000, SOCKET_IN_USE_NS = 1000000;

struct pktio_shm {
    struct pktio base;
    struct pktio *udp;
    struct shm *shm;
    struct abi_addr own;
    uint8_t *rx, *tx;
    uint64_t now_ns, kernel_at_ns, socket_used_ns;
    bool has_udp, was_udp;             /* The socket may have more; it gave the last burst. */
    struct abi_packet rest[BURST_MAX]; /* what no link takes */
};

static void count(struct pktio_shm *p)
{
    const struct shm_counters *links = shm_counters(p->shm);
    const struct pktio_counters *udp = &p->udp->counters;
    struct pktio_counters *c = &p->base.counters;

    pktio_set_count(&c->rx_packets, udp->rx_packets + links->received);
    pktio_set_count(&c->tx_packets, udp->tx_packets + links->sent);
    pktio_set_count(&c->rx_calls, udp->rx_calls);
    pktio_set_count(&c->tx_calls, udp->tx_calls);
    pktio_set_count(&c->rx_trains, udp->rx_trains);
    pktio_set_count(&c->tx_trains, udp->tx_trains);
    pktio_set_count(&c->rx_oversized, udp->rx_oversized);
    pktio_set_count(&c->tx_dropped, udp->tx_dropped);
    pktio_set_count(&c->shm_links, links->links);
    pktio_set_count(&c->shm_received, links->received);
    pktio_set_count(&c->shm_sent, links->sent);
    pktio_set_count(&c->shm_bells, links->bells);
    pktio_set_count(&c->shm_broken, links->broken);
}

static uint32_t rx_socket(struct pktio_shm *p, struct abi_packet *to)
{
    uint32_t got = p->udp->ops->rx(p->udp, to), n = 0;

    for (uint32_t i = 0; i < got; i++) {
        const struct bytes datagram = {p->rx + to[i].off, to[i].len};

        if (shm_is_invitation(datagram)) {
            shm_invited(p->shm, p->now_ns, &to[i].addr, datagram);
        } else {
            to[n++] = to[i];
        }
    }
    p->has_udp = got > 0;
    return n;
}

static uint32_t rx_links(struct pktio_shm *p, struct abi_packet *to)
{
    uint32_t n = shm_receive(p->shm, p->rx + COPIES_OFF, to);

    for (uint32_t i = 0; i < n; i++) {
        to[i].off += COPIES_OFF;
    }
    return n;
}

static uint32_t rx(struct pktio *base, struct abi_packet *to)
{
    struct pktio_shm *p = (struct pktio_shm *)base;
    uint32_t n;

    shm_awake(p->shm);
    p->now_ns = clock_now_ns();
    if (p->now_ns >= p->kernel_at_ns || p->now_ns - p->socket_used_ns < SOCKET_IN_USE_NS) {
        p->has_udp |= shm_serve(p->shm, p->now_ns);
        p->kernel_at_ns = p->now_ns + KERNEL_PAUSE_NS;
    }
    /* Socket and links take turns while both have something. */
    p->was_udp = p->has_udp && !(p->was_udp && shm_is_ready(p->shm));
    n = p->was_udp ? rx_socket(p, to) : 0;
    n = n == 0 ? rx_links(p, to) : n;
    count(p);
    return n;
}

/* Whoever sends to an address of its own machine does so from that address, or from loopback. */
static bool is_local(const struct pktio_shm *p, const struct abi_addr *a)
{
    return (a->family == 4 ? a->ip[0] == IN_LOOPBACKNET
                           : memcmp(a->ip, &in6addr_loopback, sizeof(a->ip)) == 0) ||
           (a->family == p->own.family && memcmp(a->ip, p->own.ip, sizeof(a->ip)) == 0);
}

static void invite(struct pktio_shm *p, const struct abi_addr *to)
{
    uint8_t invitation[SHM_INVITATION_BYTES];
    union udp_name name;

    if (is_local(p, to) && shm_invite(p->shm, p->now_ns, to, invitation)) {
        socklen_t n = addr_to_sockaddr(to, &name.sa);

        (void)sendto(p->udp->ops->fd(p->udp), invitation, sizeof(invitation), MSG_DONTWAIT,
                     &name.sa, n);
    }
}

static void tx(struct pktio *base, const struct abi_packet *packets, uint32_t n)
{
    struct pktio_shm *p = (struct pktio_shm *)base;
    uint32_t rest_n = 0;

    for (const struct abi_packet *k = packets; k < packets + n; k++) {
        if (!shm_send(p->shm, p->now_ns, &k->addr, (struct bytes){p->tx + k->off, k->len})) {
            invite(p, &k->addr);
            p->rest[rest_n++] = *k;
        }
    }
    shm_flush(p->shm);
    if (rest_n > 0) {
        p->socket_used_ns = p->now_ns;
        atomic_store_explicit(&p->udp->packs, base->packs, memory_order_relaxed);
        p->udp->ops->tx(p->udp, p->rest, rest_n);
    }
}

static int fd(const struct pktio *base)
{
    return shm_fd(((const struct pktio_shm *)base)->shm);
}

static uint64_t nap(struct pktio *base)
{
    struct pktio_shm *p = (struct pktio_shm *)base;

    p->kernel_at_ns = 0;
    return !p->has_udp && shm_doze(p->shm) ? UINT64_MAX : 0;
}

static uint64_t dropped(const struct pktio *base)
{
    const struct pktio *udp = ((const struct pktio_shm *)base)->udp;

    return udp->ops->dropped(udp);
}

static void close_shm(struct pktio *base)
{
    struct pktio_shm *p = (struct pktio_shm *)base;

    shm_close(p->shm);
    p->udp->ops->close(p->udp);
    free(p);
}

static const struct pktio_ops shm_ops = {
    .rx = rx, .tx = tx, .fd = fd, .nap = nap, .dropped = dropped, .close = close_shm};

enum err pktio_shm_wrap(const char *address, uint32_t index_bits, const struct abi_regions *regions,
                        struct pktio **io)
{
    struct abi_addr own;
    struct pktio_shm *p;

    if (regions->rx_bytes < COPIES_OFF + SHM_BURST_BYTES || !addr_parse(address, 0, &own)) {
        errno = EINVAL;
        return ERR_IO;
    }
    p = calloc(1, sizeof(*p));
    if (p == NULL) {
        return ERR_IO;
    }
    p->shm = shm_open_beside((*io)->ops->fd(*io));
    if (p->shm == NULL || !shm_listen(p->shm, index_bits)) {
        shm_close(p->shm);
        free(p);
        return ERR_IO;
    }
    p->own = own;
    p->base.ops = &shm_ops;
    p->udp = *io;
    p->rx = regions->rx;
    p->tx = regions->tx;
    *io = &p->base;
    return OK;
}
