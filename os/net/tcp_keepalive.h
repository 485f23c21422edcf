// SPDX-License-Identifier: Apache-2.0
#ifndef OS_NET_TCP_KEEPALIVE_H
#define OS_NET_TCP_KEEPALIVE_H

/* Redis' tcp-keepalive, for the gateway and for the avocado-hostd that has its sockets. */

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <sys/socket.h>

/* The kernel probes a peer that has been silent for `seconds`, and breaks the connection if it does
 * not answer within as long again. 0 ends the probes. A Unix socket ignores all this. */
static inline void tcp_keepalive_set(int fd, uint32_t seconds)
{
    enum { PROBES = 3, KERNEL_MAX_S = 32767 };
    const int idle_s = seconds < KERNEL_MAX_S ? (int)seconds : KERNEL_MAX_S;
    const int interval_s = idle_s < PROBES ? 1 : idle_s / PROBES;

    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &(int){seconds > 0}, sizeof(int));
    if (seconds > 0) {
        (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof(interval_s));
        (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &(int){PROBES}, sizeof(int));
        (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof(idle_s));
    }
}

#endif
