// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CORE_CORE_SPEED_H
#define CLIENT_CORE_CORE_SPEED_H

/* What a client knows of the speed of the replicas (CLI-33). Only client/core*.c include this. */

#include "common/limits.h"
#include "common/outliers.h"

/* Only requests of one kind are compared. A replica that is ejected for one is so for all. */
enum speed_kind { SPEED_LOOK, SPEED_READ, SPEED_WRITE, SPEED_RMW, SPEED_KINDS };

struct speed {
    struct outliers outliers;
    uint64_t absent_ns; /* that the application has let pass when the core was due to be called */
    uint64_t called_at; /* core.sent + 1 while a call has not left */
    struct answer_time times[SPEED_KINDS][CLUSTER_MAX]; /* by place */
    struct ejection ejections[CLUSTER_MAX];
};

struct timed {
    enum speed_kind kind;
    uint32_t place, shard, group;
};

#endif
