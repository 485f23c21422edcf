// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CORE_CORE_SPEED_H
#define CLIENT_CORE_CORE_SPEED_H

/* What a client knows of the speed of the replicas (CLI-33, CLI-34), and of the keys that others
 * write too (CLI-35). Only client/core*.c include this. */

#include "common/limits.h"
#include "common/outliers.h"
#include "trusted/rpc/rpc.h"

/* Only requests of one kind are compared. A replica that is ejected for one is so for all. */
enum speed_kind { SPEED_LOOK, SPEED_READ, SPEED_WRITE, SPEED_RMW, SPEED_CONTENDED, SPEED_KINDS };

enum {
    PROBE_COOKIE = 0x40,     /* in the byte of a cookie that says which call it is */
    ROTATION_REQUESTS = 256, /* So many go to one replica before the next has its turn. */
    SHARED_KEYS = 256,
    CONTENDED_TRIPS = 8, /* A turn at a contended key may take so many round trips. */
    RIVAL_TRIPS = 32,    /* It may take so many while clients have not met at one coordinator. */
};

struct probe {
    struct rpc_call call;
    uint64_t sent_at_ns, absent_ns;
    uint32_t group;
    uint32_t flush_us[2]; /* as the replica said in its last two answers; 0: unknown */
};

/* A group's voters that are not far beside the nearest one, and beside the nearest majority. */
struct near {
    uint32_t one, majority;
    uint32_t slow_disks;  /* Contended keys and quorum reads avoid these. */
    uint64_t majority_ns; /* the round trip to that majority; 0: unknown */
    uint64_t flush_ns;    /* as a majority of the voters have last reported it */
    uint8_t first;        /* the place that this client asks first */
};

/* A key that read-modify-writes of this client have met of late. */
struct shared_key {
    uint64_t since_ns; /* `foreign_n` is counted from then on. */
    uint32_t hash;
    uint32_t life, rmwc; /* of the last version that was seen */
    int16_t foreign_n;   /* versions that others have made */
    uint8_t heat;        /* It counts as contended for so many more periods. */
};

struct speed {
    struct outliers outliers;
    uint64_t absent_ns; /* that the application has let pass when the core was due to be called */
    uint64_t called_at; /* core.sent + 1 while a call has not left */
    uint64_t probe_at_ns, probe_pause_ns;
    uint64_t flush_ns;   /* what flushes add to one round of a read-modify-write (RMW-31) */
    uint64_t rotated_at; /* counters.submitted at the last rotation */
    uint32_t rotations;
    uint32_t probed; /* places with a probe under way */
    struct near near[GROUPS_MAX];
    struct answer_time times[SPEED_KINDS][CLUSTER_MAX]; /* by place */
    struct peer_speed peers[CLUSTER_MAX];
    struct probe probes[CLUSTER_MAX];
    struct shared_key shared[SHARED_KEYS];
};

struct timed {
    enum speed_kind kind;
    uint32_t place, shard, group;
};

#endif
