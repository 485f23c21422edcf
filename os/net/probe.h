// SPDX-License-Identifier: Apache-2.0
#ifndef OS_NET_PROBE_H
#define OS_NET_PROBE_H

/*
 * A node's ports: tried, or held from before it takes an incarnation until it serves on them
 * (CAS-66). Held ports belong to the whole process, and only its first thread uses them.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct probe {
    const char *address;
    uint16_t tcp, udp;
    uint32_t udp_n; /* ports from `udp` on */
};

/* Holds these ports in the place of earlier ones. False: none is held, and `why` names the port and
 * says what to do. */
bool probe_hold(const struct probe *p, char *why, size_t why_size);
void probe_release(void);
/* Holds and releases them. */
bool probe_ports(const struct probe *p, char *why, size_t why_size);

/* A bound, non-blocking socket for the caller, listening if `type` is SOCK_STREAM: the one that is
 * held for this port, else a new one. -1: errno says why. */
int probe_socket(const char *address, uint16_t port, int type);
/* Holds n sockets on one UDP port, which probe_socket then gives out in the order in which the
 * kernel numbers them. Returns false on failure, and errno says why. */
bool probe_share(const char *address, uint16_t port, uint32_t n);

#endif
