// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_H
#define TRUSTED_REPLICA_REPLICA_H

/*
 * One shard of one replica: routes between the secure RPC and, for every group of slots of which it
 * is a member, an ABD machine with its part of the store (MEM-15). Pure,
 * like its parts: datagrams and time in, datagrams out. avocadod drives it from trusted/shard, the
 * simulator from a heap of virtual events; it cannot tell which.
 */

#include "common/latency.h"
#include "common/plant.h"
#include "common/siphash.h"
#include "trusted/abd/abd.h"
#include "trusted/access/access.h"
#include "trusted/access/hot_keys.h"
#include "trusted/rpc/rpc.h"
#include "trusted/store/store.h"

struct replica;

/* A group of slots, as a shard needs it: sets of places among the cluster's members. */
struct replica_group_members {
    uint32_t voters, learners;
    bool settle; /* voters copy too (MEM-5) */
};

/* A configuration, as a shard needs it. */
struct replica_members {
    uint64_t epoch;
    uint32_t level;                     /* common/level.h */
    uint8_t self, members_n;            /* up to CLUSTER_MAX */
    uint32_t incarnations[CLUSTER_MAX]; /* by place */
    uint32_t value_max;                 /* counts if it is above the one before */
    uint32_t groups_n;                  /* 1 to GROUPS_MAX */
    uint32_t groups_first;              /* as in struct cluster */
    bool uses_hash_tags;                /* GROW-14 */
    bool shards_by_key;                 /* GROW-25 */
    bool is_split_due;                  /* GROW-13 */
    uint32_t shards_n;                  /* of the cluster; 0: as in struct replica_config */
    bool has_split_shards;              /* Their number has grown since the bootstrap (GROW-19). */
    bool shares_threads;                /* Some member runs several shards on one thread. */
    struct replica_group_members groups[GROUPS_MAX];
    struct {
        uint32_t heirs, sources;
        uint64_t groups;
    } returning; /* as struct cluster_return */
    struct eviction eviction;
};

enum { REPLICA_LAZY_NS = 500000 };

struct replica_config {
    struct heap *heap;
    struct aead *aead;
    uint32_t shard;
    uint32_t incarnation;
    uint32_t datagram_bytes;
    uint32_t value_max;
    uint32_t sessions_max;
    uint64_t key_packets; /* as in rpc.h */
    uint64_t hedge_ns;
    uint64_t clock_ns; /* as in abd.h */
    /* How long copies beyond the majority gather (ABD-25). 0: they leave at once, and coordinators
     * have no partner (ABD-24). */
    uint64_t lazy_ns;
    uint32_t changes_max;                           /* as in struct store_config */
    uint64_t sync_ns, collect_ns, collect_again_ns; /* as in abd.h */
    const struct abd_limits *limits;                /* as in abd.h; borrowed */
    uint32_t answers_kept;                          /* as in rpc.h */
    uint64_t seed;                                  /* jitter only */
    const struct replica_members *members;          /* the configuration to begin with; copied */
    uint32_t shards_n;                              /* of a node: its threads (replica_shards.h) */
    uint8_t cluster_id[SIPHASH_KEY_LEN];            /* the key that hashes keys to slots */
    uint8_t absence_key[SIPHASH_KEY_LEN];           /* TXN-19: the same in all shards; zero: none */
    struct secret store_master;                     /* copied */
    uint8_t *arena;
    uint64_t arena_bytes;
};

enum replica_peer_kind {
    REPLICA_PEER_MEMBER = 1,
    REPLICA_PEER_CLIENT,
};

struct replica_peer {
    enum replica_peer_kind kind;
    uint8_t member;              /* place of a MEMBER; account of a CLIENT (ONCE-17) */
    const struct access *access; /* of a CLIENT; NULL: everything. Copied */
    uint8_t shard;               /* which of the cluster's shards the session is for */
    uint32_t connection;         /* The same for a peer's sessions with all shards, or 0. */
};

/* Sessions that a report shows: all members, and clients while there is room. */
enum { REPLICA_REPORT_SESSIONS = CLUSTER_MAX + 8 };

struct replica_session_report {
    enum replica_peer_kind kind;
    uint8_t member; /* place of a MEMBER */
    struct rpc_session_info info;
};

/* All zero unless the shard is durable. */
struct replica_space_report {
    uint64_t journal_bytes, writes_refused;
    uint64_t needed_bytes; /* With less space than this it would refuse writers. */
    bool is_full;
};

/* What can be neither evicted nor freed (replica_pinned.h). */
struct replica_pinned {
    uint64_t host_bytes, enclave_bytes;
    uint64_t group_bytes[GROUPS_MAX]; /* of values */
    uint64_t disk_garbage_bytes;      /* the part of `needed_bytes` that collection would free */
};

struct replica_report {
    struct replica_space_report space;
    struct rpc_counters rpc;
    struct abd_counters abd;
    struct store_stats store;
    struct latency reads, writes; /* of operations that were coordinated here */
    uint64_t heap_used, heap_peak, heap_limit;
    uint64_t requests_refused;   /* malformed, or not for this kind of peer */
    uint64_t requests_no_room;   /* refused because memory or disks are full */
    uint64_t requests_joining;   /* refused because we are a learner (MEM-9) */
    uint64_t requests_leaving;   /* sent elsewhere because we are about to end (MEM-14) */
    uint32_t pending;            /* operations of clients that have no answer yet */
    uint64_t intents_blocking;   /* TXN-16 */
    uint64_t requests_forbidden; /* refused by the rules of a client's certificate (ACL-3) */
    uint64_t requests_strayed;   /* refused because the key's group is not here (MEM-16) */
    uint64_t requests_fenced;    /* TXN-23 */
    uint64_t views_opened, views_failed, views_paused_us, views_log_bytes; /* SNAP-1 to SNAP-9 */
    uint64_t watches, watch_bytes, watch_notices, watch_overflows, watches_refused;
    uint32_t members_up; /* bit = place; our own bit is set */
    uint32_t sessions_n;
    struct replica_session_report sessions[REPLICA_REPORT_SESSIONS];
    struct rpc_heard heard;
    uint64_t epoch;
    bool votes, copying, copied;        /* in some group; in some; all that copies is done */
    uint64_t copied_keys, copied_bytes; /* taken over so far */
    uint64_t reused_keys;               /* those of copied_keys that its disk had (DUR-30) */
    uint64_t compared_keys;             /* as in struct copy, of all copies so far */
    uint64_t finished_keys;             /* its keys, counting those of a copy by its progress */
    enum err copy_err;                  /* why copying stands still */
    /* Bit = group: here, and as a voter; here, and copied from a majority in `epoch`; wanted here,
     * and not complete. */
    uint64_t groups_voting, groups_copied, groups_copying;
    /* The bytes of values in `groups_sized`. Slices share their counts, and are left out. */
    uint64_t groups_sized, group_bytes[GROUPS_MAX];
    uint64_t shedding; /* keys of groups that were left, still to be forgotten */
    struct replica_pinned pinned;
};

enum err replica_init(const struct replica_config *c, struct replica **ret); /* ENCLAVE_MEMORY */
void replica_fini(struct replica *r);
/* For the simulator and tests: sim/faults/replica_plants.h */
void replica_plant(struct replica *r, uint64_t plants);
/* The whole store. For its host memory: store_trim, store_may_grow. */
struct store *replica_store(struct replica *r);
/* Simulator only: what is held of a group, to look into, and to put there what the protocol would
 * not. The replica's; good until the next configuration. NULL: nothing, it is no member. */
struct store *replica_group_store(struct replica *r, uint32_t group);

/* An older session with the same member is closed first. The replica ignores `params.user`, and
 * sets its own. */
enum err replica_session_open(struct replica *r, uint64_t now_ns, const struct replica_peer *peer,
                              const struct rpc_session_params *params);
void replica_session_close(struct replica *r, uint64_t now_ns, uint32_t index);

/* Goes over to another configuration (MEM-4): leaves the old one for good, ends all sessions with
 * members, and begins rounds again. Sessions with the new members come after. Older ones, and the
 * one in force, change nothing. Before one with more groups or shards, all sessions with clients
 * must have been closed (GROW-9). */
void replica_reconfigure(struct replica *r, uint64_t now_ns, const struct replica_members *next);

/* From now on clients are told CLOSED, which means that nothing was done and that others should be
 * asked; what they had asked before is finished, and members are served as ever (MEM-14). */
void replica_leave(struct replica *r);

/* One datagram in private memory. */
void replica_receive(struct replica *r, uint64_t now_ns, struct bytes datagram,
                     struct abi_addr from);
/* The next datagram to send, into private memory of at least datagram_bytes. False: none. */
bool replica_transmit(struct replica *r, uint64_t now_ns, struct mbytes to,
                      struct abi_addr *ret_addr, size_t *ret_len);
void replica_tick(struct replica *r, uint64_t now_ns);
uint64_t replica_deadline(const struct replica *r);

void replica_report(const struct replica *r, struct replica_report *ret);
struct hot_keys *replica_hot_keys(struct replica *r);
/* Parts of it that cost nothing to tell. */
const struct rpc_counters *replica_rpc_counters(const struct replica *r);
/* Simulator only: the kinds of questions that members have asked so far (bit = kind). */
uint64_t replica_kinds_asked(const struct replica *r);
bool replica_has_session(const struct replica *r, uint8_t member);

#endif
