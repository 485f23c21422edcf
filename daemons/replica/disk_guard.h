// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_DISK_GUARD_H
#define DAEMONS_REPLICA_DISK_GUARD_H

/*
 * Notices that the files of a journal were deleted, replaced, overwritten or hidden by a mount, and
 * creates them again. Each shard then fills them with a snapshot of its memory. DUR-35
 */

#include "daemons/replica/disk_files.h"
#include "daemons/replica/disk_marks.h"

struct disk_guard {
    struct disk_files *files; /* of each shard */
    uint32_t shards_n;
    struct disk_marks *marks;
    int marks_fd;
    /* Of the thread that repairs. */
    bool is_repairing;
    int logged_error;
    /* Other threads read these. */
    _Atomic bool cannot_repair;
    _Atomic uint64_t losses, lost_at_ms;
};

enum journal_state {
    JOURNAL_INTACT,
    JOURNAL_LOST,      /* A restart would not find the data. */
    JOURNAL_REWRITTEN, /* It was lost within the last day, and is complete again. */
};

/* One thread at a time. Returns whether a shard has a snapshot to write; wake the shards then. */
bool disk_guard_repair(struct disk_guard *g);
/* Any thread. It looks at the files itself, so `avocado down` gets no outdated answer. */
enum journal_state disk_guard_state(const struct disk_guard *g);

#endif
