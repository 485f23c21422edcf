// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/node_dpdk.h"

#include "daemons/replica/mesh.h"
#include "trusted/config/explain.h"

const char *node_dpdk_take_port(void *options, const char *text)
{
    static struct dpdk_options ports;

    ((struct node_dpdk_options *)options)->ports = &ports;
    return dpdk_port_option(&ports, text);
}

enum err node_dpdk_open(const struct node_dpdk_options *o, const struct cluster *c, uint8_t self,
                        struct dpdk **ret, struct explain *why)
{
    static struct mesh mesh;
    const struct dpdk_node node = {.address = c->members[self].address,
                                   .port = c->members[self].data_port,
                                   .shards = cluster_threads(c, self)};
    char what[DPDK_WHY];
    enum err err;

    if (o->mesh_dir != NULL) {
        TRY(mesh_make(c, self, o->mesh_dir, o->eal, &mesh, why));
    } else {
        o->ports->eal = o->eal;
    }
    err = dpdk_open(o->mesh_dir != NULL ? &mesh.options : o->ports, &node, ret, what);
    if (err != OK) {
        explain(why, "--io dpdk: %s", what);
    }
    return err;
}

enum err node_dpdk_open_shard(struct dpdk *d, uint32_t shard, struct abi_regions *regions,
                              struct pktio **ret, struct explain *why)
{
    char what[DPDK_WHY];
    enum err err = pktio_dpdk_open(d, shard, regions, ret, what);

    if (err != OK) {
        explain(why, "%s", what);
    }
    return err;
}

void node_dpdk_close(struct dpdk *d)
{
    dpdk_close(d);
}
