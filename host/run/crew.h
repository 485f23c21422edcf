// SPDX-License-Identifier: Apache-2.0
#ifndef HOST_RUN_CREW_H
#define HOST_RUN_CREW_H

/*
 * JOB-6: the workers behind one port are a crew. A worker that receives a few packets for an idle
 * shard polls that shard itself, and sends what all its polls have produced in one burst. So the
 * requests of one train stay together from node to node, and wake one thread on each. Only a
 * backlog is handed over to the shard's own thread (inbox.h).
 *
 * A poll says when the shard has to be polled again. The thread that has polled it last, its
 * keeper, watches that time.
 */

#include "boundary/abi.h"

#include <stdatomic.h>

struct shard_loop;

/* Zero is an empty crew. It must outlast all its threads. */
struct crew {
    struct shard_loop *_Atomic loops[SHARDS_MAX]; /* those that have started */
};

struct crew_member {
    const struct shard_loop *_Atomic keeper; /* of this worker's shard */

    /* Only the worker's own thread uses the rest. */
    uint64_t kept;               /* the set of the other shards whose keeper it may still be */
    uint64_t due_ns[SHARDS_MAX]; /* of those */
    uint32_t outgoing_n;
    struct abi_packet outgoing[BURST_MAX];
};

/* The loop's own thread calls these. The loop has an inbox, and the regions of its arena. */
void crew_join(struct shard_loop *l);
/* Serves the packets in l->block, and all timers that are due. `wake_at_ns` in that block then
 * stands for every shard that this thread keeps. */
void crew_take_turn(struct shard_loop *l);

#endif
