// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_READ_SPAN_H
#define TRUSTED_REPLICA_REPLICA_READ_SPAN_H

/* An atomic read whose keys lie in several shards (ATR-6). Each of its three phases is one step of
 * a job. replica_read_span.c is its lead, and replica_read_branch.c runs its tasks. */

#include "trusted/replica/replica_internal.h"

enum read_phase : uint8_t { PHASE_LIST, PHASE_COMPARE, PHASE_ANSWER };

/* One key. Between the lead's steps it belongs to the task of its branch (JOB-1). */
struct read_key {
    struct look_item item; /* as phase 1 has listed it; its value is set in phase 3 */
    struct tag known;      /* the version that the client has cached, or zero */
    uint64_t left_ms;      /* of its time to live, if the request asks for that */
    uint32_t room;         /* at item.value.p: enough for the value that was listed */
    uint16_t index;        /* in the request */
    bool is_known;
};

struct read_branch {
    struct shard_task task; /* first, so that it leads back to the branch */
    uint16_t first, n;      /* of `keys` and `states` */
    uint16_t stop;          /* The index of its first key that has not passed; UINT16_MAX: none. */
    bool has_waited;        /* In phase 2 it has met a commit, and has compared nothing. */
    uint32_t gc;            /* of its shard in phase 1 */
};

struct span_read {
    struct shard_job job;   /* first, so that it leads back to the read */
    struct rpc_event event; /* Its body lies behind. */
    struct read_request request;
    uint64_t epoch; /* of phase 1 */
    uint32_t n;     /* The first so many keys have passed all phases so far. */
    uint32_t wait_ms;
    enum read_phase phase;
    bool needs_flush;
    bool goes_on;     /* In the middle of its path, it has yet to ask the next replica. */
    bool is_checked;  /* The rest of the path has answered (ATR-7). */
    uint64_t trip_ns; /* within which the rest of the path reads its timers */
    uint8_t branches_n;
    struct mbytes answer; /* in phase 3 */
    /* These two are sorted by shard, and `places` leads there from the order of the request. */
    struct bytes *keys;
    struct read_key *states;
    uint16_t *places;
    uint64_t *partner_left_ms; /* in the order of the request, if it asks for times */
    struct read_branch branches[];
};

#endif
