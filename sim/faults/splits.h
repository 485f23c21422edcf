// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_SPLITS_H
#define SIM_FAULTS_SPLITS_H

/*
 * Runs that begin with swarm.groups_first groups, which are split until they are swarm.groups_n.
 * Workloads and judges always mean the last division; a group before that is found here. With
 * swarm.splits_shards the shards are split too. With swarm.keeps_groups the cluster has one group
 * to the end, and the run's groups are its shards.
 */

#include "client/core/core.h"
#include "sim/run.h"
#include "trusted/config/cluster.h"

/* Which of `groups_n` groups holds the keys of this one of the last division. */
static inline uint32_t splits_group(const struct run *r, uint32_t group, uint32_t groups_n)
{
    if (r->swarm.tags_late) {
        return group % groups_n;
    }
    return group * groups_n / run_groups(r);
}

/* The groups of the last division that lie in these of `groups_n`. */
uint64_t splits_widen(const struct run *r, uint64_t groups, uint32_t groups_n);
/* Whether the configuration has the last division, and whether a client has its division. */
bool splits_are_over(const struct run *r, const struct cluster *c);
bool splits_are_known(const struct cluster *c, const struct core *core);
/* The keeper may order the next split. */
void splits_turn(struct run *r);
/* GROW-9: a process is about to go over to more groups, or a client is. */
void splits_end_sessions(struct run *r, uint8_t end);
/* GROW-9: whether the client may connect to the process, whose configuration it takes first. */
bool splits_admit(struct run *r, uint8_t client, uint8_t process);
/* Makes a request name a group that its client knows. False for a scan that would cover more than
 * the group that it is meant for. */
bool splits_address(const struct run *r, const struct core *core, struct core_request *q);

void aim_splits(struct swarm *s, struct prng *p, enum level level);
void aim_workers(struct swarm *s, struct prng *p, enum level level);
void aim_worker_tags(struct swarm *s, struct prng *p, enum level level);

#endif
