// SPDX-License-Identifier: Apache-2.0
#include "os/net/probe.h"

#include "common/check.h"
#include "common/limits.h"
#include "os/address.h"
#include "os/net/tcp_mss.h"

#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { BACKLOG = 128, HELD_MAX = 2 * SHARDS_MAX };

struct held_port {
    int fd, type;
    uint16_t port;
};

static struct {
    char address[NI_MAXHOST];
    struct held_port ports[HELD_MAX];
    size_t n;
} held;

static int open_bound(const char *address, uint16_t port, int type, bool is_shared)
{
    const int on = 1;
    struct address_list list;
    const struct address *a = &list.at[0];
    int fd, error = 0;

    if (address_resolve(address, port, &list) != NULL) {
        errno = EADDRNOTAVAIL;
        return -1;
    }
    fd = socket(a->any.sa_family, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd >= 0 && type == SOCK_STREAM) {
        /* Connections of a former process may linger; accepted ones inherit the keep-alive. */
        (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
        (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
        tcp_limit_mss(fd);
    }
    if (fd >= 0 && is_shared) {
        (void)setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof(on));
    }
    if (fd < 0 || bind(fd, &a->any, a->len) != 0 ||
        (type == SOCK_STREAM && listen(fd, BACKLOG) != 0)) {
        error = errno;
    }
    if (fd >= 0 && error != 0) {
        (void)close(fd);
    }
    errno = error;
    return error == 0 ? fd : -1;
}

void probe_release(void)
{
    while (held.n > 0) {
        (void)close(held.ports[--held.n].fd);
    }
}

bool probe_hold(const struct probe *p, char *why, size_t why_size)
{
    probe_release();
    (void)snprintf(held.address, sizeof(held.address), "%s", p->address);
    if (p->udp_n > SHARDS_MAX || p->udp + p->udp_n > UINT16_MAX + 1U) {
        (void)snprintf(why, why_size, "there are no %u UDP ports from %u on; choose a lower port",
                       p->udp_n, p->udp);
        return false;
    }
    for (uint32_t i = 0; i <= p->udp_n; i++) {
        bool is_tcp = i == p->udp_n;
        struct held_port h = {.type = is_tcp ? SOCK_STREAM : SOCK_DGRAM,
                              .port = is_tcp ? p->tcp : (uint16_t)(p->udp + i)};

        h.fd = open_bound(p->address, h.port, h.type, false);
        if (h.fd < 0) {
            (void)snprintf(why, why_size, "cannot %s %s:%u: %s; %s",
                           is_tcp ? "listen on TCP" : "open UDP port", p->address, h.port,
                           strerror(errno),
                           errno == EADDRNOTAVAIL ? "give an address of this machine with --listen"
                                                  : "free the port or configure another");
            probe_release();
            return false;
        }
        held.ports[held.n++] = h;
    }
    return true;
}

int probe_socket(const char *address, uint16_t port, int type)
{
    for (size_t i = 0; i < held.n; i++) {
        const struct held_port h = held.ports[i];

        if (h.port == port && h.type == type && strcmp(held.address, address) == 0) {
            held.n--;
            memmove(&held.ports[i], &held.ports[i + 1], (held.n - i) * sizeof(h));
            return h.fd;
        }
    }
    probe_release(); /* the node was moved while it joined */
    return open_bound(address, port, type, false);
}

/* The first socket is bound without SO_REUSEPORT, so a port that another process has is refused.
 * Linux accepts the option afterwards, and numbers the sockets in the order of their binding. */
bool probe_share(const char *address, uint16_t port, uint32_t n)
{
    const int on = 1, first = probe_socket(address, port, SOCK_DGRAM);
    int fd = first;

    if (first >= 0) {
        (void)setsockopt(first, SOL_SOCKET, SO_REUSEPORT, &on, sizeof(on));
        (void)snprintf(held.address, sizeof(held.address), "%s", address);
    }
    for (uint32_t i = 1; fd >= 0; i++) {
        CHECK(held.n < HELD_MAX);
        held.ports[held.n++] = (struct held_port){.fd = fd, .type = SOCK_DGRAM, .port = port};
        if (i == n) {
            return true;
        }
        fd = open_bound(address, port, SOCK_DGRAM, true);
        if (fd < 0) { /* Without SO_REUSEPORT, as in Gramine, all workers read the first socket. */
            fd = dup(first);
        }
    }
    return false;
}
