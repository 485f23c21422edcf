// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_DISK_WRITER_H
#define DAEMONS_REPLICA_DISK_WRITER_H

/*
 * Keeps a shard from waiting for its files (DUR-24). The shard queues sealed blocks, flushes and
 * cuts, and a thread performs them in order. A second thread truncates and preallocates, which can
 * take seconds. While the threads do not run, each call is performed before it returns.
 */

#include "daemons/replica/disk_files.h"

struct disk_writer;

/* NULL: no memory. `wake` makes the shard poll, and is called whenever a flush or cut has ended. */
struct disk_writer *disk_writer_new(struct disk_files *files, void (*wake)(void *ctx), void *ctx);
/* The writer is stopped, or NULL. */
void disk_writer_free(struct disk_writer *w);

/* Both may be called while the shard runs. `shards_n` writers share the memory for queues. False:
 * there is no memory or thread for it; stop it all the same. */
bool disk_writer_start(struct disk_writer *w, uint32_t shards_n);
/* Completes all that is queued. */
void disk_writer_stop(struct disk_writer *w);

struct journal_disk disk_writer_calls(struct disk_writer *w);
/* As replica_disk_config.is_damaged. */
bool disk_writer_is_damaged(void *writer);
/* As those of replica_space_config. */
uint64_t disk_writer_reserve(void *writer, unsigned file, uint64_t size);
void disk_writer_transfer(void *writer, unsigned from, uint64_t bytes);

#endif
