// SPDX-License-Identifier: Apache-2.0
#ifndef HOST_NET_INBOX_H
#define HOST_NET_INBOX_H

/*
 * Hands datagrams to the right worker where several workers share a UDP port. The kernel steers
 * most of them by itself (index_gate.h). But it steers a whole train by its first datagram, a link
 * in shared memory may carry those of all shards, and some kernels cannot steer at all. So each
 * worker copies what is not its own into the inbox of the worker that the datagram names.
 */

#include "host/net/pktio.h"

#include <stddef.h>

struct inboxes;

/* Returns NULL on failure, and errno says why. */
struct inboxes *inboxes_open(uint32_t workers);
/* Call it after all workers have stopped. NULL is allowed. */
void inboxes_close(struct inboxes *all);
/* Gives `io` the inbox of this worker. The rx region is as for pktio_shm_wrap. */
void inboxes_attach(struct inboxes *all, uint32_t worker, const struct abi_regions *regions,
                    struct pktio *io);

/* Only the worker's own thread calls the following functions. */

/* From now on, inbox_receive also returns the datagrams of others, unless its burst is full. */
void inbox_keep_others(struct inbox *inbox);
uint32_t inbox_worker_of(const struct inbox *inbox, const struct abi_packet *packet);
/* Whether that worker has yet to take datagrams from its inbox. */
bool inbox_is_behind(const struct inbox *inbox, uint32_t worker);
void inbox_hand_over(struct pktio *io, uint32_t worker, const struct abi_packet *packet);

uint32_t inbox_receive(struct pktio *io, struct abi_packet *to);
/* Asks the other workers to make inbox_fd readable. Returns false if there is work already. */
bool inbox_doze(struct inbox *inbox);
int inbox_fd(const struct inbox *inbox);

/* Like ops->rx, but with the datagrams that are for this worker. */
static inline uint32_t pktio_receive(struct pktio *io, struct abi_packet *to)
{
    return io->inbox == NULL ? io->ops->rx(io, to) : inbox_receive(io, to);
}

/* Like ops->nap, which a back-end need not have. */
static inline uint64_t pktio_nap(struct pktio *io)
{
    if (io->inbox != NULL && !inbox_doze(io->inbox)) {
        return 0;
    }
    return io->ops->nap == NULL ? UINT64_MAX : io->ops->nap(io);
}

#endif
