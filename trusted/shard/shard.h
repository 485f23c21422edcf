// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_SHARD_SHARD_H
#define TRUSTED_SHARD_SHARD_H

/*
 * The trusted end of the boundary for one worker: takes packet descriptors from the host, copies
 * the packets in, runs the replica, copies sealed packets out. One thread calls shard_poll; the
 * control thread posts commands through a single-producer ring. Between two polls, another
 * shard's thread may call shard_run_tasks. No lock, and no system call but those of a disk.
 */

#include "boundary/abi.h"
#include "boundary/clocks.h"
#include "trusted/replica/replica.h"
#include "trusted/replica/replica_disk.h"
#include "trusted/replica/replica_jobs.h"
#include "trusted/replica/replica_space.h"

#include <stdatomic.h>

struct shard;

/* STORE-36: the host memory of a node, which its shards share. It lies in enclave memory. */
struct shard_pool {
    uint64_t bytes;
    _Atomic uint64_t charged;
};

/* How tasks travel between the shards of a node (JOB-2). All zero if it has only one. */
struct shard_exchange {
    void *ctx;
    const atomic_bool *has_tasks;
    /* Returns the tasks that have arrived, and the host's time at which the last one was sent. */
    struct shard_task *(*take)(void *ctx, uint64_t *ret_sent_ns);
    /* Empties the outbox. It may run other shards meanwhile, but never this one. */
    void (*send)(void *ctx, struct shard_jobs *outbox, uint64_t now_ns);
};

struct shard_config {
    uint32_t shard;
    uint32_t incarnation;
    const struct replica_members *members; /* the configuration to begin with */
    uint32_t shards_n;                     /* of this node; with groups, like the next */
    uint8_t cluster_id[SIPHASH_KEY_LEN];
    const uint8_t *absence_key; /* as in replica.h; NULL: none */
    uint32_t datagram_bytes;
    uint32_t value_max;
    uint32_t sessions_max;
    uint64_t hedge_ns;
    uint64_t sync_ns, collect_ns, collect_again_ns;
    void *
        memory; /* enclave memory of this shard, 64-byte aligned, zero-filled; stays the caller's */
    size_t memory_bytes;
    /* If there are any, these hold the blocks, and `memory` only the tables (heap_pieces.h). */
    const struct mbytes *pieces;
    size_t pieces_n;
    struct shard_pool *pool;    /* borrowed; NULL: the limit is the whole arena */
    uint64_t arena_most;        /* bytes of the pool that it may use; the rest is spare */
    struct abi_regions regions; /* host memory; must lie outside `memory` */
    bool (*reserve)(void *host, uint64_t off, uint64_t len); /* store_reserve_with; or NULL */
    void *host;
    struct shard_exchange exchange;
};

enum shard_command_kind {
    SHARD_SESSION_OPEN = 1,
    SHARD_SESSION_CLOSE,
    SHARD_SESSION_RULES,
    SHARD_RECONFIGURE, /* after the sessions with members were closed, before new ones open */
    SHARD_LEAVE,       /* replica_leave */
    SHARD_REPORT,      /* then abi_poll.notify is set and shard_report gives it */
};

struct shard_command {
    enum shard_command_kind kind;
    enum replica_peer_kind peer;           /* SESSION_OPEN */
    uint8_t member;                        /* SESSION_OPEN: as in struct replica_peer */
    uint8_t shard;                         /* likewise */
    uint32_t connection;                   /* likewise */
    struct access access;                  /* SESSION_OPEN of a client, SESSION_RULES */
    enum log_access log_access;            /* likewise */
    uint32_t index;                        /* SESSION_CLOSE, SESSION_RULES */
    const struct replica_members *members; /* RECONFIGURE; copied */
    struct hot_keys *hot;                  /* REPORT: filled before it is given, unless NULL */
    uint64_t log_size; /* REPORT: the size of the access log to reserve memory for (LOG-9) */
    struct rpc_session_params params; /* SESSION_OPEN; wiped inside once used, wipe yours */
};

/* What the host did that it must not do; counted, survived. */
struct shard_host_counters {
    uint64_t bad_descriptors; /* offset or length outside the region, or too many packets */
    uint64_t clock_lies;      /* time ran backwards, or is impossible: ours stood still */
};

/* BOUNDARY: the regions overlap enclave memory, are misaligned or too small. ENCLAVE_MEMORY. Draws
 * the store's key and the jitter seed from the system's entropy. Start-up only. */
enum err shard_open(const struct shard_config *c, struct shard **ret);
void shard_close(struct shard *s); /* wipes keys; NULL is allowed */

/* The shard's thread. `io` may be host memory: the `in` part is read once. */
void shard_poll(struct shard *s, struct abi_poll *io);
/* The shard's thread. The offsets are from abi_poll.now_ns, and count from the next poll on. */
void shard_set_clocks(struct shard *s, struct clock_offsets clocks);

/* JOB-4: the thread of another shard may run the tasks of this one, if both have seen the same
 * steps of the clocks. It then empties the outbox. True: the shard's own thread has to poll it. */
bool shard_has_same_clocks(const struct shard *s, const struct shard *other);
bool shard_run_tasks(struct shard *s);
struct shard_jobs *shard_outbox(struct shard *s);
/* Once all threads have stopped: call it for every shard, and then shard_close. NULL is allowed. */
void shard_close_jobs(struct shard *s);

/* Control thread. False: the ring is full, or a RECONFIGURE waits already; try again after the
 * shard was polled. */
bool shard_post(struct shard *s, const struct shard_command *c);
/* Control thread, between a report and the next SHARD_REPORT: the sessions that found no memory
 * before that report, as rpc_heard names sessions. Their connections must be made anew. */
const struct rpc_heard *shard_unopened(const struct shard *s);
/* Control thread. True once per answered SHARD_REPORT; post the next one only after that. */
bool shard_report(struct shard *s, struct replica_report *ret,
                  struct shard_host_counters *ret_host);

/* Before shard_disk_open: replica_cache_load with our own `aead`. */
uint64_t shard_cache_load(struct shard *s, struct replica_disk_config *c);
/* Makes the shard durable, before its first poll: replica_disk_open with our own `aead`. */
enum err shard_disk_open(struct shard *s, struct replica_disk_config *c);
/* Right after that. As replica_space_open. */
enum err shard_space_open(struct shard *s, const struct replica_space_config *c);
/* Any thread. The next flush carries the mark that was asked for, and shard_disk_mark returns
 * that mark once the flush is complete. */
bool shard_disk_has_news(const struct shard *s);
void shard_disk_ask_mark(struct shard *s, uint64_t mark);
uint64_t shard_disk_mark(const struct shard *s); /* at first that of the journal that was loaded */
/* DUR-41; one thread at a time. A key may be offered only while the journal has one key. It must
 * lie in private memory, and stay unchanged until the journal has one key again. */
bool shard_disk_has_one_key(const struct shard *s);
void shard_disk_offer_key(struct shard *s, const struct secret *key);
/* By the thread that will call shard_close, which then writes this mark behind all records. */
void shard_disk_mark_at_close(struct shard *s, uint64_t mark);
/* The first part of shard_close, which alone may follow: writes that mark, and flushes. */
void shard_disk_close(struct shard *s);

/* "ipsec-mb avx512-vaes", ...; static storage. */
const char *shard_aead_name(const struct shard *s);

#endif
