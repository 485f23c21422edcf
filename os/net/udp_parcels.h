// SPDX-License-Identifier: Apache-2.0
#ifndef OS_NET_UDP_PARCELS_H
#define OS_NET_UDP_PARCELS_H

/*
 * RPC-36: a parcel is a datagram with several sealed packets, or with padding. The kernel takes
 * only datagrams of one length as a train. So parcels let a whole burst for one node pass the
 * kernel once, and wake one thread there, whichever shards its packets are for:
 *
 *     packets   A 300  B 200  C 520  D 100  E 90
 *     train     [A B ..]  [C]  [D E]                520, 520 and 190 bytes
 */

#include "common/bytes.h"
#include "os/net/udp_batch.h"

/* Makes the queued packets into parcels, where the sender and their receivers allow that. One that
 * was appended to another then has no bytes: its `p` is NULL. */
void udp_pack(struct udp_sender *s);

/* Restores the first packet in the rest of a datagram, and stores its length in *ret_len. Returns
 * how many bytes it has taken up, with any padding. What is no parcel counts as one packet. */
uint32_t udp_unpack(struct mbytes rest, uint32_t *ret_len);

#endif
