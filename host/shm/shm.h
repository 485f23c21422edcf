// SPDX-License-Identifier: Apache-2.0
#ifndef HOST_SHM_SHM_H
#define HOST_SHM_SHM_H

/*
 * Links in shared memory beside a UDP socket, to other sockets of the same machine. A link carries
 * the sealed datagrams that the socket would have carried, and its other end is trusted no more
 * than the network (docs/internals/protocol/shm.md). Shards and clients share this code.
 *
 * One thread per object. Nothing blocks.
 */

#include "boundary/abi.h"
#include "common/bytes.h"

#include <stdbool.h>

enum {
    SHM_LINKS_MAX = 128,
    SHM_INVITATION_BYTES = 24,
    SHM_INVITATION_NAME_AT = 8,
    SHM_BURST_BYTES = BURST_MAX * ABI_PACKET_STRIDE,
};

struct shm;

struct shm_counters {
    uint64_t links, received, sent, bells, broken;
};

/* `udp` stays the caller's. NULL: errno says why. */
struct shm *shm_open_beside(int udp);
/* Makes this end one that invites others, for the shard whose indexes have these bits
 * (index_shard.h). False: errno says why. */
bool shm_listen(struct shm *s, uint32_t index_bits);
/* Tells nobody, so that the child of a fork may call it. NULL is allowed. */
void shm_close(struct shm *s);
const struct shm_counters *shm_counters(const struct shm *s);

/* ---- meeting ---- */

/* Call this for each datagram that goes to a local address by UDP. True: send `ret` there, too. */
bool shm_invite(struct shm *s, uint64_t now_ns, const struct abi_addr *to,
                uint8_t ret[static SHM_INVITATION_BYTES]);
/* SHM-1: no datagram of a session is that short. */
static inline bool shm_is_invitation(struct bytes datagram)
{
    return datagram.n == SHM_INVITATION_BYTES && memcmp(datagram.p, "\x11\0\0\0\0\0\0", 8) == 0;
}
/* The next shm_send to `from` follows the invitation. */
void shm_invited(struct shm *s, uint64_t now_ns, const struct abi_addr *from,
                 struct bytes datagram);

/* ---- datagrams ---- */

/* False: the datagram must go by UDP. It has at most DATAGRAM_MAX bytes. */
bool shm_send(struct shm *s, uint64_t now_ns, const struct abi_addr *to, struct bytes datagram);
/* Shows the other ends what shm_send took, and wakes those that sleep. */
void shm_flush(struct shm *s);
/* Copies up to BURST_MAX datagrams into `buffer`, and returns how many. Makes no system call. */
uint32_t shm_receive(struct shm *s, uint8_t buffer[static SHM_BURST_BYTES], struct abi_packet *ret);

/* ---- waiting ---- */

/* Readable when shm_serve has something to do. */
int shm_fd(const struct shm *s);
/* Makes and ends links, and silences bells. Returns whether the UDP socket is readable. */
bool shm_serve(struct shm *s, uint64_t now_ns);
/* Whether shm_receive has something. */
bool shm_is_ready(const struct shm *s);
/* Asks the other ends to make shm_fd readable when they send. False: something has come already. */
bool shm_doze(struct shm *s);
/* Spares them that again. */
void shm_awake(struct shm *s);

#endif
