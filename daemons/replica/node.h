// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_NODE_H
#define DAEMONS_REPLICA_NODE_H

/*
 * One replica process: W shards with a thread each, and the control thread (libevent) that owns
 * TCP, TLS and the log. The composition root: here, and only here, host and trusted code meet. In
 * split mode the process has no socket; packets and streams come through rings from avocado-hostd.
 */

#include "daemons/replica/cas_bridge.h"
#include "daemons/replica/node_dpdk.h"
#include "daemons/replica/renewal.h"
#include "daemons/replica/worker_load.h"
#include "daemons/replica/workers.h"
#include "host/net/handover.h"
#include "host/net/worker_ports.h"
#include "host/run/arena.h"
#include "host/run/shard_loop.h"
#include "os/cpus.h"
#include "os/log.h"
#include "trusted/config/cluster.h"
#include "trusted/control/control.h"
#include "trusted/shard/shard.h"

struct event_base;
struct json_t;

enum { SYNC_PAGES_DEFAULT = 50, SYNC_PAGES_MAX = 10000 };
enum { COLLECT_ROUNDS_DEFAULT = 50, COLLECT_ROUNDS_MAX = 10000 };
enum { LEAVE_DEFAULT_S = 60, LEAVE_MAX_S = 86400 };

struct node_options {
    const struct cluster *cluster;       /* to begin with */
    const struct cluster_signed *config; /* the same as it was signed */
    const struct identity *identity;
    uint8_t self; /* our place among its members */
    enum shard_loop_polling polling;
    const struct cpus *cpus; /* where shards run, by cpus_of_shard; NULL or none: anywhere */
    const char *listen;      /* address to bind; NULL: that of the configuration */
    uint16_t listen_port;    /* to bind for TCP and the first shard; 0: as in the configuration */
    const char *arena_dir;   /* NULL: anonymous */
    uint32_t collect_rounds; /* per second and shard; at most COLLECT_ROUNDS_MAX; 0: none */
    uint32_t leave_s;        /* how long SIGTERM waits for the others, MEM-14 */
    uint32_t sync_pages;     /* of anti-entropy, per second and shard; at most SYNC_PAGES_MAX */
    const struct handover *rings;         /* split mode; NULL: we do our own I/O */
    bool has_shm;                         /* links in shared memory beside the UDP sockets */
    const struct node_dpdk_options *dpdk; /* NULL: I/O by the kernel's UDP */
    const char *cas;                      /* its address, for people who ask us */
    struct renewal *renewal;
    struct disk *disk;
    struct shard_memory *memory; /* mapped already */
    struct cas_bridge *bridge;   /* split mode: how the renewal reaches the CAS */
};

struct node_shard {
    struct shard *shard;
    struct worker *worker; /* NULL: it is the only shard. */
    struct shard_loop loop;
    struct arena arena;
    struct abi_regions regions; /* the arena's, or with the ring for rx */
    struct pktio *io;
    const volatile struct ring_host *ring_host; /* in an enclave; else NULL */
    struct clock_offsets clocks;
    void *stack;
    bool running;
    struct replica_report report;
    struct shard_host_counters host;
    struct hot_keys hot; /* empty but during a round of reports for the owner */
};

struct node {
    struct node_options options;
    struct cluster cluster; /* in force; control thread */
    uint8_t self;
    uint64_t started_ns;
    struct node_memory memory; /* The configuration may name more by now. */
    int notify_fd;
    const struct handover *rings;         /* split mode; else NULL */
    struct dpdk *dpdk;                    /* NULL: not used */
    struct worker_ports ports;            /* In split mode they describe the host's. */
    uint8_t absence_key[SIPHASH_KEY_LEN]; /* TXN-19; only while the shards are opened */
    struct shard_pool pool;
    struct workers *workers; /* NULL: there is one shard. */
    uint64_t log_size;       /* of the access log, by the last access list */
    uint32_t threads;        /* The cluster may have more shards than this (GROW-21). */
    uint32_t shards_n;       /* threads that were opened */
    struct worker_load load;
    struct crew crew;
    struct node_shard shards[SHARDS_MAX];
};

/* ENCLAVE_MEMORY: the machine or the container is too small. Lesser shortages are logged. */
enum err node_check_quota(const struct node_options *o, struct explain *why);
/* Maps host memory, opens sockets, starts threads. Whatever was opened is closed on failure. */
enum err node_start(const struct node_options *o, struct node **ret, struct explain *why);
void node_stop(struct node *n); /* wipes; NULL is allowed */

const char *node_listen_address(const struct node *n);
/* The port to bind for this one of the configuration. */
uint16_t node_listen_port(const struct node *n, uint16_t published);

/* Posts a command to a shard and wakes it. Waits while its ring is full: the shard always drains.
 */
void node_post(struct node *n, uint32_t shard, const struct shard_command *c);
/* To every shard. */
void node_post_all(struct node *n, const struct shard_command *c);
/* Operations of clients without an answer, as of the last reports. */
uint64_t node_pending(const struct node *n);

/* After a round of reports: brings n->load up to date. */
void node_note_load(struct node *n);

/* n->cluster and n->self have changed: so will the shards. */
void node_reconfigure(struct node *n);

/* Serves control connections until SIGTERM or SIGINT. POLICY: we are no member any more. */
enum err node_serve(struct node *n, struct explain *why);

/* How far the node is in its epoch, by the last reports of its shards. */
struct node_standing {
    uint64_t installed, keys, compared_keys, finished_keys;
    uint64_t groups_copied;  /* bits: in every shard that has a part of the group */
    uint64_t groups_lacking; /* bits: it is a voter there, and has no memory for the group */
    uint64_t shedding;       /* keys of groups that it left */
    bool copying;
    enum err err; /* why copying waits */
};
struct node_standing node_standing(const struct node *n);

/* The node's state, from the last reports of its shards. NULL: no memory. */
struct json_t *node_report(const struct node *n, const struct control *control);

#endif
