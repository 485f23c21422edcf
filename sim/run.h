// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_RUN_H
#define SIM_RUN_H

/*
 * One seed: options drawn from it, a cluster in virtual time, clients, faults; then everything but
 * the dead heals and all that is pending must end.
 *
 *   safety phase: M operations under loss, duplication, reordering, partitions, pauses, crashes,
 *                 resets, tampering with host memory (and with datagrams, level replica)
 *   liveness phase: the network is well, the tamperer stops; the living come to hold the same
 *                   without a client's help, if anti-entropy is on; every key is read, written and
 *                   read again through every living node, and that must succeed
 *   last phase:     a minority dies for good, and every key must take writes (minority.h)
 *   verdict:        every key's history is linearizable, nothing is pending, no invariant was
 *                   broken
 */

#include "common/eviction.h"
#include "common/limits.h"
#include "common/prng.h"
#include "common/siphash.h"
#include "sim/check/history.h"
#include "sim/faults/minority.h"
#include "sim/faults/paths.h"
#include "sim/redis/load.h"
#include "sim/trace.h"
#include "sim/txn/txn_load.h"
#include "sim/world.h"
#include "sim/zones/zones.h"
#include "trusted/abd/abd_limits.h"

enum { KEYS_MAX = 8, SIM_GROUPS_MAX = 4, GROUP_FACTOR = 3 };
/* For calls that have to succeed. A drawn timeout may be shorter than a round trip. */
enum { HEALED_TIMEOUT_MS = 10000 };

/* Its id decides in which group a key is. */
extern const uint8_t run_cluster_id[SIPHASH_KEY_LEN];

enum level {
    LEVEL_PROTOCOL, /* abd and store; the transport is simulated */
    LEVEL_REPLICA,  /* whole replicas: rpc, crypto, abd, store; datagrams are simulated */
};

enum verdict {
    VERDICT_HELD = 0,
    VERDICT_WRONG = 1,    /* not linearizable, or a broken invariant that a client could see */
    VERDICT_NOT_LIVE = 2, /* operations pending, or failing, after the network healed */
    VERDICT_CHECK = 3,
    VERDICT_UNEQUAL = 4, /* two runs of one seed differ */
};

struct run_result;
struct run_spec;

/* Options of a run, drawn from the seed. Chances are in 1/1000. */
struct swarm {
    uint64_t think_ns, hedge_ns;
    uint64_t delay_min_ns, delay_max_ns; /* of one message */
    uint64_t rto_ns;                     /* level protocol: when a call is repeated */
    uint64_t fault_ns;                   /* mean time between faults */
    uint64_t sync_ns;                    /* between two pages of anti-entropy; 0: there is none */
    uint64_t collect_ns;                 /* between two rounds of collection; 0: there is none */
    uint64_t collect_again_ns;           /* level replica; as in abd.h */
    uint64_t key_packets;                /* level replica */
    size_t heap_bytes, arena_bytes;
    size_t spare_bytes; /* The part of the arena beyond its limit (STORE-29). */
    uint32_t clients_n, keys_n, ops_n;
    uint32_t get_chance, delete_chance, sticky_chance, rmw_chance, batch_chance;
    enum history_flavour flavours[KEYS_MAX];
    uint32_t timeout_ms_min, timeout_ms_max;
    uint32_t value_max, ops_max;
    uint32_t loss, duplicate, slow; /* slow: ten times the delay and more */
    /* weights of the faults */
    uint32_t partition, pause, crash, reset, tamper, jump, stop;
    bool durable;                                   /* most restarts are power cuts then */
    bool spares_first;                              /* no link of the first node is cut */
    uint32_t restart, sleep, clone, change, keeper; /* level replica */
    uint32_t crashes_max, tampered_n;
    uint32_t old_keys_n; /* that no client touches, in different versions from the start */
    uint32_t skew;       /* chance of a link, one way, to be slower than others for the whole run */
    /* level replica */
    uint32_t datagram_bytes;
    uint32_t flip, truncate, replay, inject, misdirect, spoof;
    uint8_t nodes_n, hosts_n; /* the first members; where members can be */
    /* level replica: groups of slots, of GROUP_FACTOR nodes each; 0: one group on all nodes */
    uint8_t groups_n;
    bool uses_hash_tags;  /* from the first split on, if the cluster begins with one part */
    uint8_t groups_first; /* They begin as so many, and are split (splits.h); 0: they are not. */
    bool dynamic;         /* the keeper starts lost members again */
    bool tight;           /* memory may run out */
    /* While it is tight: unlike a real node, a store has no span in reserve for each class of
     * lengths (STORE-29). So a read can lack the room to write its value back. */
    bool lacks_spare_spans;
    bool looks;           /* clients ask a majority themselves (CLI-19) */
    bool forgets_changes; /* Replicas remember only a few (CHK-2). */
    uint64_t lazy_ns;     /* as in replica.h */
    bool diverge;         /* a key has different values under one tag from the start */
    /* level protocol: a repeated question is executed again, not answered from memory */
    bool execute_again;
    bool late_answers;   /* level protocol: answers to calls that have ended are delivered */
    bool loses_minority; /* The run ends as minority.h says. */
    bool adds_disks;     /* The run becomes durable, but its power never fails. */
    struct txn_swarm txn;
    struct redis_swarm redis;
    struct zones zones;
    struct paths paths;
    size_t client_heap_bytes;                  /* 0: CLIENT_HEAP */
    uint32_t in_flight_max;                    /* of a client; 0: a default */
    uint64_t day_offset_ns[ZONES_CLIENTS_MAX]; /* The wall clock of a client is so far ahead. */
    uint32_t users_n; /* Clients take turns among so many sets of rules (replicas_rights). */

    /* Only aims (aims.h) draw what follows. */
    struct abd_limits limits;
    struct eviction eviction;
    uint32_t value_limit;          /* The longest value that the cluster takes. */
    uint32_t answers_kept;         /* As in rpc.h. */
    uint32_t leave, squeeze, away; /* Weights of more faults. */
    uint32_t impatience;           /* Chance that a client loses its sessions soon after a write. */
    uint32_t hasty_chance;         /* A write has a deadline that may cut it off halfway. */
    uint32_t ttl_ms_max;           /* Requests have terms (leases.h). */
    uint32_t late_ms; /* The network is so calm that keys must be gone so long after their time. */
    uint8_t true_clocks_n; /* The clocks of so many hosts, the last ones, never jump or stop. */
    bool erases;           /* A host that tampers destroys all values at once. */
    bool scattered;        /* Each client prefers another coordinator, whatever the key. */
    bool one_client;       /* All operations share one client's sessions. */
    bool ballast;          /* Host memory is full from the start (shortage.h). */
    bool paged;            /* The same with a paged index and spare memory (paged.h). */
    uint32_t failing_site; /* The n-th allocation site that is reached fails (allocations.h). */
    bool is_cache;         /* Stores are full and paged from the start (cache.h). */
    uint8_t bad_disks;     /* enum disk_faults (disks.h) */
    bool evicts;           /* The keeper evicts members that it does not hear (evictions.h). */
    bool outages;          /* Whole zones are lost (outage.h). */
    bool upgrades;         /* Members are of different releases (releases.h). */
    uint8_t first_level;   /* With upgrades, the cluster is founded at this level. */
    bool restarts_alone;   /* Few restarts of durable members are power cuts. */
    bool rotates_keys;     /* The keys of journals change (DUR-41). */
    bool all_named;        /* No client is of release 0.1, and once.h judges the run. */
    uint8_t greed;         /* enum greed */
    bool is_greed_alone;   /* A majority always answers, so only greed could make a write fail. */
    uint64_t greed_ns;     /* Between two bursts of the greedy client. */
    bool rmws_may_fail;    /* Ballots or records may be used up for good. */
    enum intent_clients intent_clients;
    uint32_t ambush_chance;      /* Of a stage at its partner (ambush.h). */
    uint32_t ambush_home_chance; /* Of a stage at its home. */
    uint32_t ambush_loss_chance; /* A phase of an ambush ends with a restart or a power cut. */
    uint32_t ambush_ms;          /* The longest phase. */
    uint32_t ambush_holders_n;   /* Unless 0, it waits until a store has so many commits. */
    /* Unless this is 0, the cluster has one group in so many shards, which commits span.
     * Workloads and checkers call each shard a group, as with keeps_groups. */
    uint8_t workers_n;
    bool has_groups_of_five; /* in place of GROUP_FACTOR */
    /* The cluster has two workers, and is split into two groups with new hash tags (GROW-25).
     * Workloads and checkers call each of the four parts a group. */
    bool tags_late;
    bool spans_scans;        /* Some scans cover all workers (SCAN-13). */
    bool has_access_log;     /* All clients may write it. */
    bool two_shards;         /* If the number of groups is even (shards.h). */
    bool splits_shards;      /* The cluster begins with one shard (splits.h), */
    bool keeps_groups;       /* and only that is split. */
    uint64_t late_ns;        /* Disks may be old, and return so late (returns.h). */
    uint64_t flush_ns;       /* The flush interval of a durable run; 0: it is synchronous. */
    uint64_t flush_takes_ns; /* Every flush takes up to so long; 0: see power.c. */
    /* The aim draws and runs a cluster of its own, and the other options do not count. */
    void (*play)(const struct run_spec *spec, struct run_result *ret);
};

/* What decides a run: everything that is not named here follows from the seed. */
struct run_spec {
    const struct aim *aim; /* NULL: the seed decides */
    uint64_t seed;
    enum level level;
    uint32_t ops_n;
    uint32_t clients_max, keys_max; /* at most so many; 0: as drawn */
    uint32_t groups;                /* level replica: so many, in every run; 0: as drawn */
    bool collects;                  /* every run is about the collection of tombstones */
    uint64_t without;               /* bit i: traits[i] is off, whatever was drawn */
    uint64_t plants;                /* enum abd_plant, enum replica_plant, enum sim_plant */
    unsigned client_plants;         /* enum core_plant */
    bool verbose; /* prints the transcript, and the history of a key that is wrong */
};

/* A part of the swarm that can be switched off to make a failing run smaller. */
struct trait {
    const char *name;
    size_t at, size; /* of its option in struct swarm; off is all zero */
};

extern const struct trait traits[];
extern const size_t traits_n; /* at most 64 */

struct heap;
struct run;
struct store;

/* A kind of cluster. `op` is the number of the operation in the history. */
struct level_ops {
    void (*open)(struct run *r);
    void (*close)(struct run *r);
    void (*submit)(struct run *r, size_t op); /* the client sends its request */
    void (*give_up)(struct run *r, size_t op);
    void (*event)(struct run *r, struct event *e);         /* kinds from EVENT_LEVEL on */
    void (*link)(struct run *r, uint8_t from, uint8_t to); /* blocked[from][to] has changed */
    void (*crash)(struct run *r, uint8_t node);            /* for good */
    void (*reset)(struct run *r, uint8_t a, uint8_t b);
    void (*tamper)(struct run *r, uint8_t node);
    void (*heal)(struct run *r);
    /* What the node holds of a group; NULL: nothing. */
    struct store *(*store)(struct run *r, uint8_t node, uint32_t group);
    struct heap *(*heap)(struct run *r, uint8_t node);    /* NULL: nothing runs there */
    uint64_t (*divergences)(struct run *r, uint8_t node); /* that the node has noticed */
    uint64_t (*listed)(struct run *r, uint8_t node);      /* keys that wait for a collection */
    /* Where members come and go; else NULL. */
    void (*restart)(struct run *r, uint8_t node);
    void (*leave)(struct run *r, uint8_t node);
    void (*sleep)(struct run *r, uint8_t node);
    void (*clone)(struct run *r, uint8_t node);
    void (*change)(struct run *r);
    void (*keeper_away)(struct run *r);
    /* What keeps the members from being those that are wished; NULL: nothing. */
    const char *(*wants)(struct run *r);
    bool (*serves)(struct run *r, uint8_t node, uint32_t group); /* a voter of it is there */
};

enum {
    EVENT_CLIENT = 1, /* a: client; its next operation */
    EVENT_GIVE_UP,    /* a: operation; the client has waited long enough */
    EVENT_FAULT,
    EVENT_LINK,   /* a: from, b: to; the partition ends */
    EVENT_CLOCK,  /* a: node; its clock goes on */
    EVENT_RELIEF, /* a: node; its squeeze ends */
    EVENT_HEAL,
    EVENT_FINAL, /* the liveness phase begins */
    EVENT_LEVEL, /* and above: of the cluster */
};

struct squeeze {
    struct heap *heap; /* NULL: there is none */
    struct squeezed *blocks;
};

struct run {
    uint64_t seed;
    enum level level;
    uint64_t plants;
    unsigned client_plants;
    struct swarm swarm;
    struct world world;
    struct trace trace;
    struct history history;
    struct prng net, work, faults;
    const struct level_ops *ops;
    void *cluster;

    /* faults */
    bool healed;
    bool blocked[NODES_MAX][NODES_MAX];
    uint32_t lag[NODES_MAX][NODES_MAX]; /* factor on the delay of a link */
    bool crashed[NODES_MAX];
    uint64_t all_here_ns; /* once_send_away */
    uint64_t paused_until_ns[NODES_MAX];
    int64_t clock_ns[NODES_MAX]; /* how far the clock of a node is ahead */
    uint64_t stopped_at_ns[NODES_MAX], stopped_until_ns[NODES_MAX]; /* it stands */
    uint32_t crashes_n;
    struct squeeze squeezes[NODES_MAX];
    uint32_t ballast_n, paged_n[4];
    uint32_t kept_n, fillers_n; /* cache.h */

    /* clients */
    struct txn_load *txn;     /* NULL: there are no transactions */
    struct redis_load *redis; /* NULL: there are no Redis clients */
    uint32_t started_n, pending_n, commits_n;
    uint64_t settle_by_ns; /* liveness phase: the living must hold the same */
    uint32_t final_step;   /* liveness phase: which operation comes next */
    struct minority minority;

    enum verdict verdict;
    bool undecided;
    char why[200];
    /* NULL unless a scenario runs: then nothing is drawn. It has operations of its own. */
    struct story *story;
    void (*story_answer)(struct run *r, size_t op, enum err status, struct bytes value);
};

struct run_result {
    enum verdict verdict;
    uint64_t hash, events, virtual_ns;
    uint32_t ops_n, unknown_n, failed_n, commits_n;
    bool undecided; /* the checker gave up */
    char why[200];
};

void swarm_draw(struct swarm *s, const struct run_spec *spec);
/* The cluster must have one group, which is on all of its three or five nodes. */
void swarm_add_workers(struct swarm *s, uint8_t workers_n);

/* What an operation asks, of one key or several; *ret_block (free it) holds the value, *ret_key the
 * key. */
struct sim_key;
void run_request(const struct run *r, size_t op, struct sim_key *ret_key,
                 struct client_request *ret, uint8_t **ret_block);

void run_once(const struct run_spec *spec, struct run_result *ret);
/* A run that does not repeat itself proves nothing: VERDICT_UNEQUAL if the transcripts differ. */
void run_twice(const struct run_spec *spec, struct run_result *ret);

/* ---- for scenarios ---- */

struct story;
/* A run that does nothing by itself. run_end frees it. */
struct run *run_begin(const struct run_spec *spec, const struct swarm *swarm);
/* The next event. There must be one. */
void run_step(struct run *r);
/* The clients do so many operations more. */
void run_load(struct run *r, uint32_t ops_n);
/* Closes the cluster; what the history says. */
enum verdict run_judge(struct run *r);
void run_end(struct run *r);

/* ---- for the clusters ---- */

/* How many groups there are at least, and where a key is. */
static inline uint32_t run_groups(const struct run *r)
{
    return r->swarm.groups_n == 0 ? 1 : r->swarm.groups_n;
}

/* The replication factor with which the cluster begins. */
static inline uint8_t run_factor(const struct run *r, uint8_t nodes_n)
{
    if (r->swarm.groups_n == 0) {
        return nodes_n;
    }
    return r->swarm.has_groups_of_five ? 5 : GROUP_FACTOR;
}
uint32_t run_group_of(const struct run *r, struct bytes key);
uint32_t run_key_group(const struct run *r, uint32_t key);
/* Whether faults may outlast the healing: destroyed values and used-up ballots. */
bool run_may_stay_broken(const struct run *r);
/* Starts an operation of MINORITY_CLIENT through this node. It is allowed to fail. */
void run_start_last(struct run *r, enum client_op kind, uint32_t key, uint8_t node);
/* The first reason stays. */
void run_fault(struct run *r, enum verdict verdict, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The answer has reached the client. value.p is NULL when there is no value, not for an empty one.
 */
void run_answer(struct run *r, size_t op, enum err status, struct bytes value);
/* True while a node runs; false when it has crashed. A paused node: *ret_ns says until when. */
bool run_awake(const struct run *r, uint8_t node, uint64_t *ret_ns);
/* What the host tells a node of the time. */
uint64_t run_clock(const struct run *r, uint8_t node);
/* When a deadline on the clock of a node is due, in virtual time. */
uint64_t run_due(const struct run *r, uint8_t node, uint64_t deadline_ns);
/* When copies of a message arrive; 0: lost. At most 2. `from` and `to` are nodes, or RUN_CLIENT. */
enum { RUN_COPIES_MAX = 2, RUN_CLIENT = 0xff };
uint32_t run_send(struct run *r, uint8_t from, uint8_t to, uint64_t ret_at_ns[RUN_COPIES_MAX]);

extern const struct level_ops protocol_level, replica_level;

#endif
