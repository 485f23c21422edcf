// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_SHARDS_H
#define SIM_SHARDS_H

/*
 * The shards of a simulated process. They share its clock and its place in the network, and each
 * has its own heap, sessions, store and journal. The number of the run's groups is a multiple of
 * that of shards, so each lies in one shard. These functions do what their namesakes in replica.h
 * do, for all shards. The simulator also decides when each shard runs the tasks of the others, and
 * how much later than them it hears of a configuration.
 */

#include "sim/run.h"
#include "trusted/replica/replica.h"
#include "trusted/replica/replica_jobs.h"

struct end;

enum { SIM_SHARDS_MAX = 4 };

struct end_shards {
    struct replica *further[SIM_SHARDS_MAX - 1];
    /* Their heaps are as large as the first, and never short. */
    void *regions[SIM_SHARDS_MAX - 1];
    struct heap *heaps[SIM_SHARDS_MAX - 1];
    struct task_list inboxes[SIM_SHARDS_MAX];
    uint64_t runs_at_ns[SIM_SHARDS_MAX];     /* when each takes its inbox; 0: it is not drawn yet */
    uint64_t delivers_at_ns[SIM_SHARDS_MAX]; /* for an injected bug */
    uint8_t lagging;                         /* These have yet to take `members`, */
    uint64_t lags_until_ns;                  /* and do so then at the latest. */
    struct replica_members members;
    uint8_t last_sender; /* of a datagram */
};

static inline uint32_t run_shards(const struct run *r)
{
    if (r->swarm.workers_n != 0) {
        return r->swarm.workers_n;
    }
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

/* As partitioning_part_of. */
static inline uint32_t run_part_of_group(const struct run *r, uint32_t group)
{
    if (r->swarm.tags_late) {
        return run_shard_of_group(r, group) + group % 2 * run_shards(r);
    }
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
/* With workers, the low bits of a session's generation name its shard. */
uint32_t shards_generation(const struct run *r, uint32_t generation, uint32_t shard);
void shards_receive(struct run *r, struct end *e, uint64_t now_ns, struct bytes datagram,
                    struct abi_addr from);
/* Carries tasks between the shards, and runs those that are due. Returns whether any has run. */
bool shards_exchange(struct run *r, struct end *e, uint64_t now_ns);
void shards_reconfigure(struct run *r, struct end *e, uint64_t now_ns,
                        const struct replica_members *m);
/* Every shard has the last configuration afterwards, as before any further command. */
void shards_catch_up(struct end *e, uint64_t now_ns);
bool shards_transmit(struct run *r, struct end *e, uint64_t now_ns, struct mbytes to,
                     struct abi_addr *ret_addr, size_t *ret_len);
void shards_tick(struct end *e, uint64_t now_ns);
uint64_t shards_deadline(const struct end *e, uint64_t now_ns);
uint64_t shards_opened(const struct end *e);
/* The counters are those of the first shard, and the sets of groups those of all. */
void shards_report(const struct run *r, const struct end *e, struct replica_report *ret);

#endif
