// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_SHARDS_H
#define TRUSTED_REPLICA_REPLICA_SHARDS_H

/*
 * A replica usually is one shard. After the cluster's shards were split, and until its process
 * restarts, it serves all the shards that its own has become (GROW-20).
 *
 * Each part of those shards needs an ABD machine of its own. So the replica works under a *local*
 * configuration, which has the former number of shards, and a group for each part. Its store, its
 * journal and its splits know only that configuration. Two things follow the cluster's instead:
 * each shard has its own sessions, and messages name the cluster's groups.
 */

#include "trusted/replica/replica.h"

/* Beside member_session; 0: none. */
struct replica_follow {
    uint32_t former; /* answers may come over it */
    uint32_t next;   /* not known to the other end yet */
    uint64_t next_bond;
};

/* The sessions of one shard with the same shard of the other members. */
struct replica_peers {
    uint32_t member_session[CLUSTER_MAX]; /* our index; 0: none (a generation is never 0) */
    uint64_t member_bond[CLUSTER_MAX];    /* of that session (look_wire.h); 0: there is none */
    bool member_up[CLUSTER_MAX];
    struct replica_follow follow[CLUSTER_MAX];
    uint32_t absence_owed; /* bit = member */
};

struct replica_shards {
    uint32_t cluster_shards, cluster_groups;
    uint32_t n; /* that this replica serves */
    /* By shard. After a split there may be too few for a while, but then no group and no session is
     * open. */
    struct replica_peers *peers;
    uint8_t peers_n;
    struct replica_peers only_peers; /* This is used while there is one shard. */
};

/* Sessions and their requests carry the shard's position among those of the replica. */
enum { REPLICA_SHARD_SHIFT = 32 };

static inline uint64_t replica_user_of_shard(uint32_t position)
{
    return (uint64_t)position << REPLICA_SHARD_SHIFT;
}

static inline uint8_t replica_shard_of(uint64_t user)
{
    return (uint8_t)(user >> REPLICA_SHARD_SHIFT);
}

/* Returns false if the replica cannot go over to this configuration of the cluster. */
bool replica_shards_can_follow(const struct replica *r, const struct replica_members *m);
/* Takes the cluster's division from `m`, and returns the local configuration. */
void replica_shards_follow(struct replica *r, const struct replica_members *m,
                           struct replica_members *ret);
/* Makes sure that every shard has its peers. It fails with ENCLAVE_MEMORY. */
enum err replica_shards_reserve(struct replica *r);
void replica_shards_fini(struct replica *r);

/* These return where a local group lies: its group in the cluster, and its shard's position. */
uint8_t replica_cluster_group(const struct replica *r, uint32_t local_group);
uint8_t replica_shard_of_group(const struct replica *r, uint32_t local_group);
/* The reverse, for a replica of several shards. Returns GROUPS_MAX if the group has no part in
 * the shard of this session. */
uint8_t replica_find_local_group(const struct replica *r, uint64_t user, uint32_t cluster_group);

/* Returns the members that all shards reach (bit = member). */
uint32_t replica_members_up(const struct replica *r);

/* ---- replica_follow.c: sessions with members that follow each other, CTL-17 ---- */

/* One was opened with a member that may have another. */
void replica_follow_open(struct replica *r, uint8_t shard, uint8_t member, uint32_t index,
                         uint64_t bond);
/* Something came while there is a next one. */
void replica_follow_heard(struct replica *r);
/* One has ended. True: the member has no other. */
bool replica_follow_ended(struct replica *r, uint8_t shard, uint8_t member, uint32_t index);
/* Closes the former and the next. */
void replica_follow_close(struct replica *r, uint8_t shard, uint8_t member);

#endif
