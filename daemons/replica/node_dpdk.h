// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_NODE_DPDK_H
#define DAEMONS_REPLICA_NODE_DPDK_H

/* A replica's own use of DPDK, by ports or as a mesh. An enclave has stubs for all of it. */

#include "host/dpdk/dpdk_flags.h"
#include "host/net/pktio.h"
#include "trusted/config/cluster.h"

struct dpdk;

struct node_dpdk_options {
    struct dpdk_options *ports; /* NULL: no --dpdk-port */
    const char *mesh_dir;       /* links to all others there, instead of ports */
    const char *eal;
};

/* For DPDK_OPTIONS. A process has only one set of ports. */
const char *node_dpdk_take_port(void *options, const char *text);
/* As dpdk_open, pktio_dpdk_open and dpdk_close. */
enum err node_dpdk_open(const struct node_dpdk_options *o, const struct cluster *c, uint8_t self,
                        struct dpdk **ret, struct explain *why);
enum err node_dpdk_open_shard(struct dpdk *d, uint32_t shard, struct abi_regions *regions,
                              struct pktio **ret, struct explain *why);
void node_dpdk_close(struct dpdk *d);

#endif
