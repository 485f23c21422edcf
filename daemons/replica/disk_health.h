// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_DISK_HEALTH_H
#define DAEMONS_REPLICA_DISK_HEALTH_H

/* Whether the disk of a durable replica is full or slow, for its log, its report and the CAS. */

#include "daemons/replica/disk_guard.h"

#include <jansson.h>

struct disk_health {
    const struct disk_files *files; /* of each shard */
    uint32_t shards_n;
    const struct disk_guard *guard;
    /* The control thread's. */
    struct replica_space_report space; /* of all shards together */
    struct disk_usage usage;
    uint64_t checked_at_ns, stalled_ns, stall_balance_ns;
    uint64_t calls_begun[SHARDS_MAX], calls_counted_at_ns;
    bool hangs;
    /* Other threads read these. */
    _Atomic bool is_full, is_nearly_full, is_slow;
    _Atomic uint64_t needed_bytes, limit_bytes; /* MEM-40; a limit of 0 is not known */
};

/* Control thread, after each round of reports. Logs what has changed. */
void disk_health_check(struct disk_health *h, const struct replica_space_report *space);
/* Control thread, while it waits for the shards' reports. Logs a call that hangs. */
void disk_health_check_hang(struct disk_health *h);
/* Control thread. The counters of the section `disk`. */
json_t *disk_health_json(const struct disk_health *h);
/* Any thread. "full", "nearly_full", "slow" or "ok". */
const char *disk_health_state(const struct disk_health *h);
/* Any thread. "lost", "rewritten" or "ok". */
const char *disk_health_journal(const struct disk_health *h);

#endif
