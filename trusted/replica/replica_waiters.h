// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_WAITERS_H
#define TRUSTED_REPLICA_REPLICA_WAITERS_H

/*
 * STG-5: a request for a key that a staged commit holds waits for that commit. This is only about
 * time. A request that cannot wait is executed, and the store then refuses the key.
 */

#include "trusted/rpc/rpc.h"
#include "trusted/store/store_holds.h"
#include "trusted/wire/client_wire.h"

struct peer_ask;
struct replica;
struct replica_group;
struct replica_waiter;
struct scan_ask;
struct shard_task;

struct replica_waiters {
    struct replica_waiter *oldest;
    struct replica_waiter *running; /* It is being looked at again, and is in no list. */
    struct replica_waiter **end;    /* where a further one is added, if `oldest` is not NULL */
    struct store_holders *holders;
    uint64_t wakeups; /* as the holders had counted them at the last look */
    uint64_t due_ns;  /* when the first has waited for too long */
    size_t bytes;
};

/* Each returns true if the request now waits. It is handed to its usual function again later.
 * Otherwise a read may have been given its horizon, which replica_waiters_reset takes back. */
bool replica_client_must_wait(const struct replica_group *g, const struct rpc_event *e,
                              const struct client_request *m);
bool replica_member_must_wait(struct replica *r, const struct rpc_event *e);
/* The same for the request or question of a link, with these items (STG-60). */
bool replica_link_must_wait(const struct replica_group *g, const struct rpc_event *e,
                            struct bytes items);
bool replica_stage_must_wait(struct replica *r, const struct rpc_event *e,
                             const struct peer_ask *m);
/* The same for a task that reads these keys or this range, and for one that has to outwait this
 * stage. The task is run again later. */
bool replica_task_must_wait(const struct replica_group *g, struct shard_task *t,
                            const struct bytes *keys, uint32_t n, uint32_t wait_ms);
bool replica_task_must_wait_for_range(const struct replica_group *g, struct shard_task *t,
                                      const struct scan_ask *ask, uint32_t wait_ms);
bool replica_task_waits_for(const struct replica_group *g, struct shard_task *t, uint64_t holder,
                            uint32_t wait_ms);
/* Admits a request anew that was put aside, unless its session has ended meanwhile. */
void replica_on_request_again(struct replica *r, struct rpc_event *e);
void replica_waiters_reset(struct replica *r);
/* Executes those whose commits have ended, and those that have waited for too long. */
void replica_waiters_run(struct replica *r);
/* The group is about to go, and its stages with it. */
void replica_waiters_forget_group(const struct replica_group *g);
void replica_waiters_fini(struct replica *r);

#endif
