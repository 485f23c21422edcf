// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_DISK_FILES_H
#define DAEMONS_REPLICA_DISK_FILES_H

/* The files of a durable replica, in one folder: two for each shard, and `marks`. */

#include "common/latency.h"
#include "os/disk_usage.h"
#include "trusted/config/cluster.h"
#include "trusted/shard/shard.h"

#include <pthread.h>

enum { DISK_MARKS_MAX = 1024 };

struct disk_files {
    const char *folder;
    uint32_t shard;
    bool is_in_enclave;
    int fd[JOURNAL_FILES];
    pthread_mutex_t lock[JOURNAL_FILES]; /* over each change of a file's length or allocation */
    /* What this process has written, to notice changes by others. The lock covers both. */
    uint64_t length[JOURNAL_FILES];
    uint8_t head[JOURNAL_FILES][JOURNAL_CLEAR];
    /* The file has lost blocks. That ends when a snapshot in the other file empties it (DUR-35). */
    _Atomic bool is_damaged[JOURNAL_FILES];
    _Atomic uint64_t allocated[JOURNAL_FILES]; /* bytes that belong to a file, also past its end */
    _Atomic uint64_t wanted[JOURNAL_FILES];
    _Atomic uint64_t needed_at_ns[JOURNAL_FILES]; /* when a file last had no great surplus */
    _Atomic bool cannot_allocate;                 /* The file system allocates nothing ahead. */
    _Atomic bool is_cut_pending[JOURNAL_FILES];   /* set by the thread that reserves */
    uint64_t unflushed_bytes;
    /* Any thread adds to these. */
    _Atomic uint64_t read_bytes;
    _Atomic uint64_t flushes[LATENCY_BUCKETS], flush_us; /* as in struct latency */
    _Atomic uint64_t calls_begun, calls_ended;           /* writes and flushes */
    _Atomic uint64_t stalled_ns;                         /* in calls that took long */
};

/* Makes the folder and its parents. False: see errno. */
bool disk_files_make(const char *folder);
/* Makes the folder, and returns `marks`, locked for the life of the process. -1: see errno. */
int disk_files_lock(const char *folder);
/* False: see errno. Close them in any case. */
bool disk_files_open(const char *folder, uint32_t shard, struct disk_files *ret);
void disk_files_close(const struct disk_files *f);

/* As those of journal_disk, but they return when they are done. One thread appends and flushes. */
bool disk_files_read(void *files, unsigned file, uint64_t at, struct mbytes to);
void disk_files_append(struct disk_files *f, unsigned file, struct bytes blocks);
void disk_files_flush(struct disk_files *f, unsigned file);
void disk_files_cut(struct disk_files *f, unsigned file, uint64_t size);

/* As replica_space_config.reserve. It makes no system call while the file has that much. */
uint64_t disk_files_reserve(struct disk_files *f, unsigned file, uint64_t size);
/* As replica_space_config.transfer. It does nothing while another thread uses a file. */
void disk_files_transfer(struct disk_files *f, unsigned from, uint64_t bytes);
/* After a reservation: whether to allocate ahead of the next one, or to free a surplus. */
bool disk_files_needs_adjusting(const struct disk_files *f, unsigned file);
void disk_files_adjust(struct disk_files *f, unsigned file);

enum disk_file_state {
    DISK_FILE_INTACT,
    DISK_FILE_MISPLACED, /* Its path leads to another file, or to none. */
    DISK_FILE_ALTERED,   /* Another program has written to it, or truncated it. */
};
/* Any thread. Only a `thorough` check reads from the disk, or waits for the other threads. */
enum disk_file_state disk_files_check(struct disk_files *f, unsigned file, bool thorough);
/* Continues with an empty file at the right path. Another file that is there is renamed, and not
 * overwritten. False: see errno. */
bool disk_files_renew(struct disk_files *f, unsigned file, enum disk_file_state state);
bool disk_files_are_damaged(const struct disk_files *f);

/* Moves the journals into the folder kept-ID, unless that was done before. The caller holds the
 * lock. *ret_is_kept is false if there were none. False: see errno. */
bool disk_files_keep(const char *folder, uint32_t id, bool *ret_is_kept);
/* Of a cluster that is no longer durable, unless a replica uses them. */
void disk_files_remove(const char *folder);

/* "" if there are none. */
void disk_files_read_marks(const char *folder, char to[static DISK_MARKS_MAX]);
void disk_files_write_marks(const char *folder, int fd, const char *marks);

#endif
