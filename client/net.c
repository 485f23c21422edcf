// SPDX-License-Identifier: Apache-2.0
#include "client/net.h"

#include "common/index_shard.h"
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

enum { SOCKET_BUFFER_BYTES = 4 << 20 };

/* Datagrams of links are copied behind what the socket receives into. */
static const size_t COPIES_OFF = (size_t)NET_BATCH * UDP_BUFFER;

static bool tune(int fd, bool is_v6)
{
    static const int bytes = SOCKET_BUFFER_BYTES, off = 0;

    /* As much as the system permits; less only costs retransmissions. */
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof(bytes));
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &bytes, sizeof(bytes));
    return !is_v6 || setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off)) == 0;
}

enum err net_open(bool is_v6, uint8_t *shared_rx, struct net **ret)
{
    struct net *n = calloc(1, sizeof(*n));

    if (n == NULL) {
        return ERR_IO;
    }
    n->is_v6 = is_v6;
    n->fd = socket(is_v6 ? AF_INET6 : AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    n->shares_rx = shared_rx != NULL;
    n->rx = n->shares_rx ? shared_rx : calloc(1, COPIES_OFF + SHM_BURST_BYTES);
    n->tx = calloc(NET_BATCH, ABI_PACKET_STRIDE);
    if (n->fd < 0 || !tune(n->fd, is_v6) || n->rx == NULL || n->tx == NULL) {
        int saved = errno;

        net_close(n);
        errno = saved;
        return ERR_IO;
    }
    udp_receiver_init(&n->receiver, n->fd, n->rx);
    udp_sender_init(&n->sender);
    udp_forbid_fragments(n->fd);
    *ret = n;
    return OK;
}

void net_close(struct net *n)
{
    if (n == NULL) {
        return;
    }
    if (n->fd >= 0) {
        (void)close(n->fd);
    }
    shm_close(n->shm);
    if (!n->shares_rx) {
        free(n->rx);
    }
    free(n->tx);
    free(n);
}

static bool watch(const struct net *n, int fd)
{
    struct epoll_event e = {.events = EPOLLIN, .data = {.u32 = n->event}};

    return epoll_ctl(n->epoll, EPOLL_CTL_ADD, fd, &e) == 0;
}

bool net_watch(struct net *n, int epoll, uint32_t event)
{
    n->epoll = epoll;
    n->event = event;
    return watch(n, n->fd);
}

uint32_t net_receive(struct net *n)
{
    uint32_t got;

    if (n->shm != NULL) {
        /* The socket and the links take turns while both have something. */
        n->has_udp = shm_serve(n->shm, clock_now_ns()) || udp_pending(&n->receiver);
        n->is_linked = !n->has_udp || (!n->is_linked && shm_is_ready(n->shm));
    }
    got = n->is_linked ? shm_receive(n->shm, n->rx + COPIES_OFF, n->linked)
                       : udp_receive(&n->receiver, n->fd, n->arrived, NET_BATCH, &n->calls);
    if (n->shm != NULL) {
        (void)shm_doze(n->shm); /* net_pending sees what has come meanwhile. */
    }
    return got;
}

bool net_pending(const struct net *n)
{
    return udp_pending(&n->receiver) ||
           (n->shm != NULL && ((n->has_udp && n->is_linked) || shm_is_ready(n->shm)));
}

bool net_poll_links(struct net *n, struct courtesy *courtesy, uint64_t left_ns)
{
    uint64_t began, patience;

    if (n->shm == NULL || n->has_used_udp) {
        return false;
    }
    began = clock_now_ns();
    patience = courtesy_patience(courtesy, began);
    patience = patience < left_ns ? patience : left_ns;
    shm_awake(n->shm);
    while (!shm_is_ready(n->shm) && clock_now_ns() - began < patience) {
        courtesy_yield(courtesy);
    }
    return !shm_doze(n->shm);
}

static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff};

static struct abi_addr from_socket(const struct net *n, const union udp_name *name)
{
    struct abi_addr a = {0};

    if (!n->is_v6) {
        a.family = 4;
        a.port = ntohs(name->v4.sin_port);
        memcpy(a.ip, &name->v4.sin_addr, 4);
        return a;
    }
    a.port = ntohs(name->v6.sin6_port);
    if (memcmp(name->v6.sin6_addr.s6_addr, mapped, sizeof(mapped)) == 0) {
        a.family = 4;
        memcpy(a.ip, name->v6.sin6_addr.s6_addr + sizeof(mapped), 4);
        return a;
    }
    a.family = 6;
    a.scope = name->v6.sin6_scope_id;
    memcpy(a.ip, name->v6.sin6_addr.s6_addr, 16);
    return a;
}

static socklen_t to_socket(const struct net *n, const struct abi_addr *a, union udp_name *ret)
{
    if (!n->is_v6) {
        ret->v4 = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(a->port)};
        memcpy(&ret->v4.sin_addr, a->ip, 4);
        return sizeof(ret->v4);
    }
    ret->v6 = (struct sockaddr_in6){
        .sin6_family = AF_INET6, .sin6_port = htons(a->port), .sin6_scope_id = a->scope};
    if (a->family == 4) {
        memcpy(ret->v6.sin6_addr.s6_addr, mapped, sizeof(mapped));
        memcpy(ret->v6.sin6_addr.s6_addr + sizeof(mapped), a->ip, 4);
    } else {
        memcpy(ret->v6.sin6_addr.s6_addr, a->ip, 16);
    }
    return sizeof(ret->v6);
}

static void take_invitation(struct net *n, struct bytes invitation, const struct abi_addr *from)
{
    if (n->shm == NULL) {
        n->shm = shm_open_beside(n->fd);
        if (n->shm == NULL || !watch(n, shm_fd(n->shm))) {
            shm_close(n->shm);
            n->shm = NULL;
            return;
        }
    }
    shm_invited(n->shm, clock_now_ns(), from, invitation);
}

bool net_received(struct net *n, uint32_t i, struct bytes *ret, struct abi_addr *ret_from)
{
    const struct udp_arrived *a = &n->arrived[i];

    if (n->is_linked) {
        *ret = (struct bytes){.p = n->rx + COPIES_OFF + n->linked[i].off, .n = n->linked[i].len};
        *ret_from = n->linked[i].addr;
        return true;
    }
    if (a->len > DATAGRAM_MAX) {
        return false;
    }
    *ret = (struct bytes){.p = n->rx + a->off, .n = a->len};
    *ret_from = from_socket(n, a->from);
    if (shm_is_invitation(*ret) && !n->refuses_links) {
        take_invitation(n, *ret, ret_from);
        return false;
    }
    return true;
}

struct mbytes net_room(struct net *n)
{
    if (n->sender.n == NET_BATCH && !net_flush(n)) {
        return (struct mbytes){0};
    }
    return (struct mbytes){.p = n->tx + (size_t)n->sender.n * ABI_PACKET_STRIDE,
                           .n = ABI_PACKET_STRIDE};
}

void net_queue(struct net *n, const struct abi_addr *to, size_t len)
{
    struct udp_departing *d = &n->sender.packets[n->sender.n];

    d->p = n->tx + (size_t)n->sender.n * ABI_PACKET_STRIDE;
    if (n->shm != NULL && shm_send(n->shm, clock_now_ns(), to, (struct bytes){d->p, len})) {
        n->has_used_udp = n->sender.n > 0;
        return;
    }
    n->has_used_udp = true;
    d->len = (uint32_t)len;
    d->receiver = index_receiver(index_of_datagram((struct bytes){d->p, len}));
    d->name_len = to_socket(n, to, &d->name);
    n->sender.n++;
}

bool net_flush(struct net *n)
{
    if (n->shm != NULL) {
        shm_flush(n->shm);
    }
    return udp_send(&n->sender, n->fd, &n->calls);
}
