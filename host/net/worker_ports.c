// SPDX-License-Identifier: Apache-2.0
#include "host/net/worker_ports.h"

#include "common/index_shard.h"
#include "host/net/inbox.h"
#include "host/net/index_gate.h"
#include "os/log.h"
#include "os/net/probe.h"

#include <errno.h>
#include <stdio.h>

/* Returns false on failure, and errno says why. */
static bool share_port(struct worker_ports *p)
{
    p->inboxes = inboxes_open(p->workers);
    return p->inboxes != NULL && probe_share(p->address, p->port, p->workers);
}

static void attach_filters(const struct worker_ports *p, uint32_t worker, uint16_t port, int sock)
{
    if (p->index_key != 0 && index_gate_attach(sock, p->index_key) != OK) {
        node_log("warning",
                 "the kernel takes no filter for UDP port %u: forged datagrams will cost more",
                 port);
    }
    if (p->inboxes != NULL && worker == 0 && index_gate_steer(sock, p->workers) != OK) {
        node_log("warning",
                 "the kernel cannot steer the datagrams of UDP port %u, so the workers pass them "
                 "on to each other, which is slower",
                 port);
    }
}

enum err worker_ports_open(struct worker_ports *p, uint32_t worker,
                           const struct abi_regions *regions, struct pktio **ret, char *why,
                           size_t why_size)
{
    const uint16_t port = (uint16_t)(p->is_shared ? p->port : p->port + worker);
    const bool has_company = p->is_shared && p->workers > 1;
    const uint32_t index_bits = index_bits_of_shard(worker, p->workers, has_company);

    *ret = NULL;
    if ((has_company && worker == 0 && !share_port(p)) ||
        pktio_udp_open(p->address, port, regions, ret) != OK) {
        (void)snprintf(why, why_size,
                       "cannot open UDP port %s:%u: %s; free the port or configure another",
                       p->address, port, strerror(errno));
        return ERR_IO;
    }
    attach_filters(p, worker, port, (*ret)->ops->fd(*ret));
    if (p->has_shm && pktio_shm_wrap(p->address, index_bits, regions, ret) != OK) {
        (void)snprintf(why, why_size,
                       "--io shm cannot listen on a Unix socket: %s; permit that, or use --io udp",
                       strerror(errno));
        return ERR_IO;
    }
    if (p->inboxes != NULL) {
        inboxes_attach(p->inboxes, worker, regions, *ret);
    }
    return OK;
}

void worker_ports_close(struct worker_ports *p)
{
    inboxes_close(p->inboxes);
    p->inboxes = NULL;
}

uint32_t worker_ports_index_bits(const struct worker_ports *p)
{
    return (p->is_shared ? INDEX_SHARED_PORT : 0U) | (p->takes_parcels ? INDEX_PARCELS : 0U);
}
