// SPDX-License-Identifier: Apache-2.0
#ifndef HOST_NET_INDEX_GATE_H
#define HOST_NET_INDEX_GATE_H

/*
 * A filter on a UDP socket: what cannot be a datagram of a session of ours (RPC-1, CTL-7) is
 * dropped in the kernel, wakes nobody and takes no room. Of indexes that somebody guesses one in
 * 256 passes. Of a train that the kernel put together the first datagram speaks for all.
 */

#include "common/result.h"

#include <stdint.h>

/* `key` as control_config.index_key has it; not 0. IO: the kernel has no filters; nothing has
 * changed, and nothing is lost but time. Any thread. */
enum err index_gate_attach(int sock, uint32_t key);
/* Makes the kernel give each datagram to the socket of its worker, among those that share the port
 * of `sock` and were bound in the order of the workers. IO: it chooses by the sender's address. */
enum err index_gate_steer(int sock, uint32_t workers);
/* Datagrams that the kernel dropped at this socket: by the filter, and for want of room. */
uint64_t index_gate_dropped(int sock);

#endif
