// SPDX-License-Identifier: Apache-2.0
#ifndef OS_NET_TCP_PEER_H
#define OS_NET_TCP_PEER_H

/* What the kernel knows about the peer of a TCP connection (GW-58), for the gateway and for the
 * avocado-hostd that has its sockets. */

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

/* False: it is no TCP socket, or the system does not tell. */
static inline bool tcp_peer_info(int fd, struct tcp_info *ret)
{
    *ret = (struct tcp_info){0};
    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, ret, &(socklen_t){sizeof(*ret)}) == 0;
}

/* The probing of one connection. It begins with all zeros, and tcp_keepalive_set ends it. */
struct tcp_probe {
    bool is_on;
    uint64_t overdue_ms; /* since when tcp_peer_is_overdue holds; 0: it does not */
};

/*
 * Whether the packets that the peer has not answered span 2 s. The last may still be under way.
 *
 * Probes are a second apart, and the first follows a second of silence, which says nothing about
 * the peer. While data is unacknowledged, retransmissions take the place of the probes, and their
 * interval doubles each time.
 */
static inline bool tcp_peer_is_overdue(const struct tcp_info *info)
{
    enum { UNREACHABLE_MS = 2000, PROBE_MS = 1000, SILENCE_MS = PROBE_MS + UNREACHABLE_MS };
    const uint32_t first_rto_us =
        info->tcpi_backoff < 32 ? info->tcpi_rto >> info->tcpi_backoff : 0;
    const bool has_span = info->tcpi_retransmits > 0
                              ? info->tcpi_rto - first_rto_us >= UNREACHABLE_MS * 1000
                              : info->tcpi_probes > UNREACHABLE_MS / PROBE_MS;

    return has_span && info->tcpi_last_ack_recv >= SILENCE_MS &&
           info->tcpi_last_data_recv >= SILENCE_MS;
}

/* Returns false once the last of those packets has had time for its answer, too. */
static inline bool tcp_probe_judge(struct tcp_probe *p, const struct tcp_info *info,
                                   uint64_t now_ms)
{
    enum { ANSWER_MS = 250 };

    if (!tcp_peer_is_overdue(info)) {
        p->overdue_ms = 0;
        return true;
    }
    if (p->overdue_ms == 0) {
        p->overdue_ms = now_ms;
    }
    return now_ms - p->overdue_ms < ANSWER_MS + info->tcpi_rtt / 1000;
}

/*
 * Probes the peer's kernel, which answers even while the peer's process is stopped. Call it twice a
 * second. Returns false once the peer has been unreachable for 2 s.
 *
 * Linux answers only one probe in 500 ms (tcp_invalid_ratelimit), so with more frequent probes one
 * lost answer would count twice. Setting TCP_KEEPIDLE again would send such a probe.
 * TCP_USER_TIMEOUT would also end a peer that only does not read.
 */
static inline bool tcp_peer_probe(int fd, struct tcp_probe *p, uint64_t now_ms)
{
    enum { PROBES_MAX = 127 };
    struct tcp_info info;

    if (!p->is_on) {
        p->is_on = true;
        (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &(int){1}, sizeof(int));
        (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &(int){PROBES_MAX}, sizeof(int));
        (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &(int){1}, sizeof(int));
        (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){1}, sizeof(int));
    }
    return !tcp_peer_info(fd, &info) || tcp_probe_judge(p, &info, now_ms);
}

#endif
