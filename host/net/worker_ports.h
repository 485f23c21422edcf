// SPDX-License-Identifier: Apache-2.0
#ifndef HOST_NET_WORKER_PORTS_H
#define HOST_NET_WORKER_PORTS_H

/*
 * Opens the UDP sockets of a node's workers, for avocadod and for avocado-hostd. Each worker has a
 * socket of its own. They share one port (RPC-34), or else have consecutive ports.
 */

#include "host/net/pktio.h"

#include <stddef.h>

struct worker_ports {
    const char *address;
    uint16_t port;
    uint32_t workers;
    bool is_shared;
    bool takes_parcels; /* RPC-36 */
    bool has_shm;
    uint32_t index_key; /* for index_gate_attach; 0: no filter */

    struct inboxes *inboxes; /* Only worker_ports_open sets it. */
};

/* Call it for each worker in order, with regions as for pktio_shm_wrap. On failure it returns IO,
 * and `why` says what to do. In any case the caller closes *ret, unless that is NULL. */
enum err worker_ports_open(struct worker_ports *p, uint32_t worker,
                           const struct abi_regions *regions, struct pktio **ret, char *why,
                           size_t why_size);
/* Call it after all workers have stopped. */
void worker_ports_close(struct worker_ports *p);

/* What a node's indexes say about its ports. */
uint32_t worker_ports_index_bits(const struct worker_ports *p);

#endif
