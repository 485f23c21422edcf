// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_FORWARD_FORWARD_H
#define GATEWAY_FORWARD_FORWARD_H

/*
 * Forwarding: steps on keys that several gateways write run at one of them, the executor. Pure.
 * docs/internals/protocol/forwarding.md
 *
 *   forward.c    a user's state, and when its parts run
 *   pool.c       who the executor is (FWD-2, FWD-3)
 *   tags.c       who the executor of a hash tag is (FWD-13)
 *   tunnel.c     a stream of records through a replica (FWD-4)
 *   steps.c      which steps can travel, and their encoding (FWD-10)
 *   results.c    the encoding of their replies and effects
 *   sender.c     steps from their departure to their replies
 *   recovery.c   what a sender does when it has lost the executor (FWD-9)
 *   executor.c   steps of other gateways, as sessions without a connection (FWD-11)
 *   claims.c     what an executor says before and after a commit (FWD-7, FWD-8)
 */

#include "common/result.h"
#include "gateway/engine/hooks.h"

/* One request to a replica. Its owner embeds it. */
struct relay_call {
    /* The status is that of the answer, or ERR_CLOSED without one. It must not call the driver. */
    void (*done)(struct relay_call *call, enum err status, struct bytes answer);
    bool is_pending;
};

/* The replicas that can relay. Sets have a bit for each of the client's places. */
struct relay_view {
    uint32_t able, near;
    uint32_t nodes[CLUSTER_MAX];
};

/* How forwarding reaches the replicas. None of these calls back into the engine. */
struct relay_driver {
    void (*view)(struct user *u, struct relay_view *ret);
    /* The request is borrowed until relay_call_end or `cancel`. ERR_BUSY: try again shortly. */
    enum err (*call)(struct user *u, uint32_t place, struct bytes request, struct relay_call *call);
    void (*cancel)(struct user *u, struct relay_call *call);
    /* A transaction that has a receipt is not decided before this. It then commits or aborts. */
    void (*release_commit)(struct user *u, struct receipt *r, bool may_commit);
    void (*close_receipt)(struct receipt *r, bool is_settled);
    /* The commit of this receipt has succeeded, and may have written the key. */
    void (*note_commit)(struct user *u, struct bytes receipt, struct bytes key);
};

extern const struct forwarder forwarder;

/* ---- for the driver ---- */

void relay_call_end(struct relay_call *call, enum err status, struct bytes answer);
/* A replica has pushed a message of another gateway. */
void forwarding_receive(struct user *u, uint32_t place, struct bytes push);
/* Whether other gateways wait for this one, so that it should not end yet. */
bool forwarding_has_work(const struct engine *e);

/* ---- for the console ---- */

struct pool_status {
    uint64_t member, executor; /* They are equal at the executor. */
    uint64_t forwarded;        /* commands, ever */
    struct bytes last_key;     /* the start of the first key of one of the latest */
};

/* False: the user has no shared keys at present, or has not found the executor. */
bool forwarding_status(const struct user *u, struct pool_status *ret);

#endif
