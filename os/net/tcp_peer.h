// SPDX-License-Identifier: Apache-2.0
#ifndef OS_NET_TCP_PEER_H
#define OS_NET_TCP_PEER_H

/* What the kernel knows about the peer of a TCP connection (GW-58), for the gateway and for the
 * avocado-hostd that has its sockets. */

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <sys/socket.h>

/* False: it is no TCP socket, or the system does not tell. */
static inline bool tcp_peer_info(int fd, struct tcp_info *ret)
{
    *ret = (struct tcp_info){0};
    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, ret, &(socklen_t){sizeof(*ret)}) == 0;
}

/*
 * Probes the peer's kernel, which answers even while the peer's process is stopped. Call it twice a
 * second, and end the probes with tcp_keepalive_set. Returns false once the peer has left two
 * packets unanswered, and has been silent for 1.5 s.
 *
 * Linux sends a keepalive probe only after a second of silence. Setting TCP_KEEPIDLE restarts its
 * timer, so each later call sends one more. While data is unacknowledged, its retransmissions take
 * the place of the probes. TCP_USER_TIMEOUT would also end a peer that only does not read.
 */
static inline bool tcp_peer_probe(int fd)
{
    enum { UNANSWERED_MIN = 2, SILENCE_MS = 1500, PROBES_MAX = 127 };
    struct tcp_info info;

    if (!tcp_peer_info(fd, &info)) {
        return true;
    }
    if (info.tcpi_probes + info.tcpi_retransmits >= UNANSWERED_MIN &&
        info.tcpi_last_ack_recv >= SILENCE_MS && info.tcpi_last_data_recv >= SILENCE_MS) {
        return false;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &(int){1}, sizeof(int));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &(int){PROBES_MAX}, sizeof(int));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &(int){1}, sizeof(int));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){1}, sizeof(int));
    return true;
}

#endif
