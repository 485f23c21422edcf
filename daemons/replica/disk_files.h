// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_DISK_FILES_H
#define DAEMONS_REPLICA_DISK_FILES_H

/* The files of a durable replica, in one folder: two for each shard, and `marks`. */

#include "trusted/config/cluster.h"
#include "trusted/shard/shard.h"

enum { DISK_MARKS_MAX = 1024 };

struct disk_files {
    const char *folder;
    int fd[JOURNAL_FILES];
};

/* Makes the folder, and returns `marks`, locked for the life of the process. -1: see errno. */
int disk_files_lock(const char *folder);
/* False: see errno. Close them in any case. */
bool disk_files_open(const char *folder, uint32_t shard, struct disk_files *ret);
void disk_files_close(const struct disk_files *f);
struct journal_disk disk_files_calls(struct disk_files *f);
void disk_files_flush(struct disk_files *f);

/* Of a cluster that is no longer durable, unless a replica uses them. */
void disk_files_remove(const char *folder);

/* "" if there are none. */
void disk_files_read_marks(const char *folder, char to[static DISK_MARKS_MAX]);
void disk_files_write_marks(const char *folder, int fd, const char *marks);

#endif
