// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_DISK_LOAD_H
#define DAEMONS_REPLICA_DISK_LOAD_H

/* Reads the journals of all shards at the same time, when a durable replica starts. */

#include "daemons/replica/disk.h"

/* `room` is private memory for the longest record. */
typedef enum err (*disk_load_job)(void *ctx, const struct disk_user *user, struct mbytes room);

/* Runs the job for each of n shards, and returns the first error. Where threads or memory are
 * short, shards take turns. */
enum err disk_load_each(const struct disk_user *users, uint32_t n, disk_load_job job, void *ctx);

/* The length of the journals of n shards. */
uint64_t disk_load_bytes(const char *folder, uint32_t n);

/* DUR-30: lets each shard cache the values of its journal in the folder. A journal that cannot be
 * read only means that more is copied. Adds to *read_bytes as it goes. */
void disk_load_caches(const char *folder, const struct journal_keys *keys,
                      const struct disk_user *users, uint32_t n, _Atomic uint64_t *read_bytes);

#endif
