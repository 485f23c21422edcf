// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_WORKERS_H
#define DAEMONS_REPLICA_WORKERS_H

/*
 * The queues and locks by which the shards of a node run each other's tasks (JOB-2 to JOB-4). Each
 * shard has its own thread. But a thread that sends tasks to an idle shard runs them itself, so
 * that a light load wakes nobody.
 */

#include "trusted/shard/shard.h"

#include <pthread.h>
#include <stdatomic.h>

/* The members of different shards are written by different threads, so padding is the point.
 * NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding) */
struct worker {
    _Alignas(64) pthread_mutex_t running; /* Whoever holds it may call the shard. */
    struct workers *all;
    struct shard *shard;
    void (*wake)(void *ctx); /* makes the shard's own thread poll it */
    void *wake_ctx;
    _Alignas(64) atomic_bool has_tasks; /* Its inbox is not empty. */
    uint64_t sent_ns; /* the host's latest time at which one of those tasks was sent */
};

struct workers {
    _Alignas(64) pthread_mutex_t queues; /* for `inboxes`, and each worker's `sent_ns` */
    struct task_list inboxes[SHARDS_MAX];
    uint32_t n;
    struct worker workers[SHARDS_MAX];
};

/* NULL: there is no memory. */
struct workers *workers_new(uint32_t n);
/* After all threads have stopped. NULL is allowed. */
void workers_free(struct workers *all);
/* For shard_config. Set the worker's `shard`, `wake` and `wake_ctx` before any thread starts. */
struct shard_exchange workers_exchange(struct workers *all, uint32_t shard);

/* A thread calls these around each poll. Only the shard's own thread `waits` for another. The
 * second returns true if tasks have arrived meanwhile, and the shard has to be polled again. */
bool worker_enter(struct worker *w, bool waits);
bool worker_leave(struct worker *w);

#endif
