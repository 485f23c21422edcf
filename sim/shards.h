// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_SHARDS_H
#define SIM_SHARDS_H

/*
 * The shards of a simulated process. They share its clock and its place in the network, and each
 * has its own heap, sessions, store and journal. The number of groups is a multiple of that of
 * shards, so every group lies in one shard. These functions do what their namesakes in replica.h
 * do, for all shards.
 */

#include "sim/run.h"
#include "trusted/replica/replica.h"

struct end;

static inline uint32_t run_shards(const struct run *r)
{
    return r->swarm.two_shards && r->swarm.groups_n != 0 && r->swarm.groups_n % 2 == 0 ? 2 : 1;
}

static inline uint32_t run_first_shards(const struct run *r)
{
    return r->swarm.splits_shards ? 1 : run_shards(r);
}

static inline uint32_t run_shard_of_group(const struct run *r, uint32_t group)
{
    return group * run_shards(r) / run_groups(r);
}

/* As slot_part. */
static inline uint32_t run_part_of_group(const struct run *r, uint32_t group)
{
    return (r->swarm.keeps_groups ? 0 : group) + run_shard_of_group(r, group);
}

/* NULL: the process has no such shard, or the endpoint is a client. */
struct replica *shards_at(const struct end *e, uint32_t shard);
struct replica *shards_of_group(const struct run *r, const struct end *e, uint32_t group);
/* The number that the group has there (replica_shards.h). */
uint32_t shards_local_group(const struct run *r, const struct end *e, uint32_t group);

/* `config` describes the whole process. */
void shards_init(const struct run *r, struct end *e, const struct replica_config *config);
void shards_fini(struct end *e);
void shards_receive(struct end *e, uint64_t now_ns, struct bytes datagram, struct abi_addr from);
bool shards_transmit(struct run *r, struct end *e, uint64_t now_ns, struct mbytes to,
                     struct abi_addr *ret_addr, size_t *ret_len);
void shards_tick(struct end *e, uint64_t now_ns);
uint64_t shards_deadline(const struct end *e);
uint64_t shards_opened(const struct end *e);
/* The counters are those of the first shard, and the sets of groups those of all. */
void shards_report(const struct end *e, struct replica_report *ret);

#endif
