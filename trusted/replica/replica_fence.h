// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_FENCE_H
#define TRUSTED_REPLICA_REPLICA_FENCE_H

/*
 * A fence delays new writes to some keys and prefixes, so that a transaction can see all of them
 * unchanged twice. It decides who goes first and no result, for the transaction still validates.
 *
 * Readers share one fence, which leaves most of the time to writers (TXN-23). A transaction that
 * holds its keys has its own for those that it may write, for as long as it works (TXN-32).
 *
 * A barrier delays reads too, so that nobody sees a flush half done (TXN-34).
 */

#include "trusted/rpc/rpc.h"
#include "trusted/wire/client_wire.h"

enum { FENCE_BITS = 1 << 15, FENCE_PREFIX_LENGTHS = 16, OWN_FENCES_MAX = 32 };

struct replica;
struct replica_group;
struct view_request;

struct fenced_keys {
    uint8_t bits[FENCE_BITS / 8];           /* one for each hash of a key or prefix */
    uint16_t lengths[FENCE_PREFIX_LENGTHS]; /* of the prefixes */
    uint8_t lengths_n;
};

struct fence_name {
    uint64_t id;
    uint32_t session;
};

struct replica_fence {
    uint64_t until_ns;          /* No fence of the shard lasts longer. */
    uint64_t began_ns, ends_ns; /* of the readers' fence */
    uint64_t refused;
    struct replica_barrier *barriers;
    struct own_fence *own[OWN_FENCES_MAX]; /* Unused ones are NULL. */
    /* The last ones that were lifted, so that a late request does not bring them back. */
    struct fence_name lifted[OWN_FENCES_MAX];
    uint32_t lifted_n;
    struct fenced_keys keys;
};

/* Serves the request in r->look_ask. The readers' fence is asked for `ms` from now. */
void replica_fence_serve(struct replica *r, const struct rpc_event *e, uint32_t ms);
/* Answers BUSY and returns true if the request has to wait. Call it only before until_ns. */
bool replica_fence_stops(struct replica_group *g, const struct rpc_event *e,
                         const struct client_request *m);
/* The same for a branch of a commit, but it sends no answer. *ret_is_own means that the answer
 * needs CLIENT_TAG_FENCED. */
bool replica_fence_stops_commit(struct replica_group *g, uint32_t connection, struct bytes items,
                                bool *ret_is_own);
/* Serves the step VIEW_BAR. POLICY, FULL. */
enum err replica_barrier_serve(struct replica *r, const struct rpc_event *e,
                               const struct view_request *q);
/* Answers BUSY and returns true if the request has to wait. Call it only if there are barriers. */
bool replica_barrier_stops(struct replica *r, const struct rpc_event *e,
                           const struct client_request *m);
void replica_fence_fini(struct replica *r);

#endif
