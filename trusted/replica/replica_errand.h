// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_ERRAND_H
#define TRUSTED_REPLICA_REPLICA_ERRAND_H

/* An errand is a call to another member that belongs to no operation, such as a lazy copy. */

#include "trusted/replica/replica.h"

struct replica_errand {
    struct replica_errand *next, **link; /* of those that were sent */
    struct rpc_call call;
    uint32_t bytes, len; /* of the block, and in `body` */
    uint8_t member, shard;
    uint8_t n; /* lazy copies */
    uint8_t body[];
};

struct replica_errands {
    size_t bytes, bytes_max;
    struct replica_errand *sent;
};

/* NULL: there is no memory. */
struct replica_errand *replica_errand_new(struct replica *r, uint8_t shard, uint8_t member,
                                          size_t room);
/* Takes the errand over, and frees it when it has ended. */
void replica_errand_send(struct replica *r, struct replica_errand *e);
void replica_errand_ended(struct replica *r, const struct rpc_event *event);
void replica_errands_drop(struct replica *r, uint8_t shard, uint8_t member);
void replica_errands_fini(struct replica *r);

#endif
