// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_DISK_H
#define DAEMONS_REPLICA_DISK_H

/*
 * The disk of a durable replica: its files, the thread that flushes them, and what the CAS is told
 * of them. All files are opened at the start, because a replica in split mode opens none later. A
 * write or flush that fails ends the process, and files that disappear are written again.
 * docs/internals/protocol/durable.md
 */

#include "common/marks.h"
#include "trusted/config/cluster.h"
#include "trusted/shard/shard.h"

#include <jansson.h>

struct disk;

/* Touches no file yet. Without a folder it is disk/node-N. NULL: no memory. */
struct disk *disk_new(const char *folder, uint32_t node);
void disk_free(struct disk *d);
const char *disk_folder(const struct disk *d);

/* ---- with the CAS ---- */

void disk_add_to_join(const struct disk *d, json_t *request);
/* MALFORMED */
enum err disk_take_grant(struct disk *d, const json_t *answer, struct explain *why);
bool disk_is_in_use(const struct disk *d);
bool disk_is_inherited(const struct disk *d);
/* Any thread. `total` is 0 unless journals are being read. */
struct disk_progress {
    uint64_t read, total; /* bytes */
};
struct disk_progress disk_progress(const struct disk *d);
/* Flushes first, so that nothing is reported as copied which is not on the disk (DUR-6). */
void disk_add_to_report(struct disk *d, json_t *request);
/* DUR-41, DUR-42: moves to the new keys in the answer to a report, if it has any. */
void disk_take_keys(struct disk *d, const json_t *answer);
void disk_take_answer(struct disk *d, const json_t *answer);
/* The inherited disk is of no use, and the CAS has not heard that yet. */
bool disk_has_untold_refusal(struct disk *d);

/* ---- with the shards; all of these do nothing unless the CAS has granted a disk ---- */

/* For all shards, before their threads start. `wake` makes such a thread poll. IO, or as
 * replica_disk_open. */
struct disk_user {
    uint32_t number, value_max;
    struct shard *shard;
    void (*wake)(void *ctx);
    void *ctx;
    struct mbytes stack; /* private; a thread that loads the shard borrows it */
};
enum err disk_attach(struct disk *d, const struct disk_user *users, uint32_t n,
                     struct explain *why);
/* Once all shards run. IO */
enum err disk_start(struct disk *d, struct explain *why);
/* While they still run. They write a final mark when they are closed. */
void disk_stop(struct disk *d);

/* ---- with the control thread; none of these waits for the disk ---- */

/* Before disk_start, and with every later configuration. */
void disk_follow(struct disk *d, const struct cluster *c, uint8_t self);
/* Takes the marks that members have sent, and returns ours; 0: there is none yet. */
uint64_t disk_exchange_marks(struct disk *d, const struct marks *heard);
/* The replica stops soon, so marks follow each other closely and are reported at once. */
void disk_leave(struct disk *d);
/* Our mark after disk_leave, and 0 before. */
uint64_t disk_leaving_mark(struct disk *d);
/* NULL: no disk was granted. */
struct disk_health *disk_health_of(struct disk *d);

#endif
