// SPDX-License-Identifier: Apache-2.0
/*
 * Sends this process's datagrams to a cluster's VMs through its jump host (ADR 293).
 *
 * SSH forwards only streams, so the jump host runs a relay (packaging/terraform/udp_relay.py).
 * The wrapper of sendmmsg writes each datagram to one stream to that relay, after a header. A
 * thread reads the answers, and sends each over loopback to the socket that waits for it, so that
 * the caller's epoll wakes up as usual. The header follows that datagram as a trailer, from which
 * the wrapper of recvmmsg restores the VM's address.
 */
#include "cli/cloud/tunnel.h"

#include "common/limits.h"
#include "os/address.h"

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

int system_sendmmsg(int fd, struct mmsghdr *messages, unsigned n,
                    int flags) __asm__("__real_sendmmsg");
int tunnel_sendmmsg(int fd, struct mmsghdr *messages, unsigned n,
                    int flags) __asm__("__wrap_sendmmsg");
int system_recvmmsg(int fd, struct mmsghdr *messages, unsigned n, int flags,
                    struct timespec *timeout) __asm__("__real_recvmmsg");
int tunnel_recvmmsg(int fd, struct mmsghdr *messages, unsigned n, int flags,
                    struct timespec *timeout) __asm__("__wrap_recvmmsg");

/* All members are in network byte order. */
struct header {
    uint32_t channel; /* the descriptor of the caller's socket */
    struct in_addr ip;
    uint16_t port, length;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int stream = -1;  /* to the relay; its reading thread closes it */
static int courier = -1; /* the UDP socket from which that thread delivers the answers */
static _Atomic uint16_t courier_port;

/* ---- from the relay ---- */

static bool read_exactly(int fd, void *to, size_t n)
{
    return n == 0 || recv(fd, to, n, MSG_WAITALL) == (ssize_t)n;
}

/* The jump host is not trusted, so it can name only a UDP socket of this process. */
static void deliver(const struct header *h, void *datagram)
{
    const int fd = (int)ntohl(h->channel);
    struct header trailer = *h;
    struct iovec parts[] = {{datagram, ntohs(h->length)}, {&trailer, sizeof(trailer)}};
    struct address to;
    int type = 0;
    socklen_t n = sizeof(type);

    if (getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &n) != 0 || type != SOCK_DGRAM ||
        !address_of_socket(fd, &to) || to.any.sa_family != AF_INET ||
        to.v4.sin_addr.s_addr != htonl(INADDR_ANY)) {
        return;
    }
    to.v4.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    (void)sendmsg(courier,
                  &(struct msghdr){
                      .msg_name = &to.v4, .msg_namelen = to.len, .msg_iov = parts, .msg_iovlen = 2},
                  MSG_DONTWAIT);
}

static void *read_answers(void *unused)
{
    static bool has_warned;
    uint8_t datagram[DATAGRAM_MAX];
    bool has_answered = false;
    struct header h;

    (void)unused;
    while (read_exactly(stream, &h, sizeof(h)) && ntohs(h.length) <= sizeof(datagram) &&
           read_exactly(stream, datagram, ntohs(h.length))) {
        deliver(&h, datagram);
        has_answered = true;
    }
    (void)pthread_mutex_lock(&lock);
    if (!has_answered && !has_warned) {
        cli_error("the jump host's relay for UDP does not answer; if this lasts, replace that host "
                  "as docs/operate/clouds/modules.md says");
        has_warned = true;
    }
    (void)close(stream);
    stream = -1;
    (void)pthread_mutex_unlock(&lock);
    return NULL;
}

static void restore_source(struct mmsghdr *m)
{
    struct sockaddr_in *from = m->msg_hdr.msg_name;
    struct header h;

    if (from == NULL || from->sin_family != AF_INET || from->sin_port != courier_port ||
        from->sin_addr.s_addr != htonl(INADDR_LOOPBACK) || m->msg_hdr.msg_iovlen != 1 ||
        m->msg_len < sizeof(h)) {
        return;
    }
    m->msg_len -= (unsigned)sizeof(h);
    memcpy(&h, (const uint8_t *)m->msg_hdr.msg_iov[0].iov_base + m->msg_len, sizeof(h));
    from->sin_addr = h.ip;
    from->sin_port = h.port;
}

__attribute__((used)) int tunnel_recvmmsg(int fd, struct mmsghdr *messages, unsigned n, int flags,
                                          struct timespec *timeout)
{
    const int received = system_recvmmsg(fd, messages, n, flags, timeout);

    for (int i = 0; courier_port != 0 && i < received; i++) {
        restore_source(&messages[i]);
    }
    return received;
}

/* ---- to the relay ---- */

/* Gives the socket a free port, unless it has one. */
static void bind_to(int fd, in_addr_t ip)
{
    const struct address a = {.v4 = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(ip)}};

    /* NOLINTNEXTLINE(bugprone-unused-return-value): it fails if the socket has a port. */
    (void)bind(fd, &a.any, sizeof(a.v4));
}

static bool open_courier(void)
{
    struct address bound;

    if (courier < 0) {
        courier = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    }
    bind_to(courier, INADDR_LOOPBACK);
    if (address_of_socket(courier, &bound)) {
        courier_port = bound.v4.sin_port;
    }
    return courier_port != 0;
}

static bool open_stream(void)
{
    sigset_t all, before;
    pthread_t thread;

    stream = open_courier() ? tunnel_connect_to_relay() : -1;
    if (stream < 0) {
        return false;
    }
    /* The thread inherits the mask, so that the command's own thread gets all signals. */
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    if (pthread_create(&thread, NULL, read_answers, NULL) == 0) {
        (void)pthread_detach(thread);
    } else {
        (void)close(stream);
        stream = -1;
    }
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return stream >= 0;
}

/* While ssh is behind, datagrams are dropped as by a router, and their sessions slow down. */
static void send_datagram(int fd, const struct sockaddr_in *to, struct iovec datagram)
{
    struct header h = {htonl((uint32_t)fd), to->sin_addr, to->sin_port,
                       htons((uint16_t)datagram.iov_len)};
    struct iovec parts[] = {{&h, sizeof(h)}, datagram};
    const ssize_t sent = sendmsg(stream, &(struct msghdr){.msg_iov = parts, .msg_iovlen = 2},
                                 MSG_DONTWAIT | MSG_NOSIGNAL);

    /* After a part of a frame, the relay could not find the next header. */
    if (sent >= 0 && (size_t)sent < sizeof(h) + datagram.iov_len) {
        (void)shutdown(stream, SHUT_RDWR);
    }
}

/* Each vector of a message is one datagram, because udp_batch.c builds its trains that way. Like
 * sendmmsg itself, this may take only the first message. */
__attribute__((used)) int tunnel_sendmmsg(int fd, struct mmsghdr *messages, unsigned n, int flags)
{
    const struct msghdr *first = &messages[0].msg_hdr;
    const struct sockaddr_in *to;

    if (!tunnel_is_chosen() || n == 0) {
        return system_sendmmsg(fd, messages, n, flags);
    }
    to = first->msg_name;
    if (to == NULL || to->sin_family != AF_INET || !tunnel_leads_to(to->sin_addr)) {
        return system_sendmmsg(fd, messages, 1, flags);
    }
    bind_to(fd, INADDR_ANY);
    (void)pthread_mutex_lock(&lock);
    if (stream >= 0 || open_stream()) {
        for (size_t i = 0; i < first->msg_iovlen; i++) {
            send_datagram(fd, to, first->msg_iov[i]);
        }
    }
    (void)pthread_mutex_unlock(&lock);
    return 1;
}
