// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_DISK_H
#define DAEMONS_REPLICA_DISK_H

/*
 * The disk of a durable replica: its files, the thread that flushes them, and what the CAS is told
 * of them. All files are opened at the start, because a replica in split mode opens none later. A
 * write or flush that fails ends the process. docs/internals/protocol/durable.md
 */

#include "trusted/config/cluster.h"
#include "trusted/shard/shard.h"

#include <jansson.h>

struct disk;

/* Touches no file yet. Without a folder it is disk/node-N. NULL: no memory. */
struct disk *disk_new(const char *folder, uint32_t node);
void disk_free(struct disk *d);

/* ---- with the CAS ---- */

void disk_add_to_join(const struct disk *d, json_t *request);
/* MALFORMED */
RESULT disk_take_grant(struct disk *d, const json_t *answer, struct explain *why);
bool disk_is_in_use(const struct disk *d);
bool disk_is_inherited(const struct disk *d);
/* Flushes first, so that nothing is reported as copied which is not on the disk (DUR-6). */
void disk_add_to_report(struct disk *d, json_t *request);
void disk_take_answer(struct disk *d, const json_t *answer);
/* The inherited disk is of no use, and the CAS has not heard that yet. */
bool disk_has_untold_refusal(struct disk *d);

/* ---- with the shards; all of these do nothing unless the CAS has granted a disk ---- */

/* Before the shard's thread starts. `wake` makes that thread poll. IO, or as replica_disk_open. */
struct disk_user {
    uint32_t number, value_max;
    struct shard *shard;
    void (*wake)(void *ctx);
    void *ctx;
};
RESULT disk_attach(struct disk *d, const struct disk_user *user, struct explain *why);
/* Once all shards run. IO */
RESULT disk_start(struct disk *d, struct explain *why);
/* While they still run. */
void disk_stop(struct disk *d);

#endif
