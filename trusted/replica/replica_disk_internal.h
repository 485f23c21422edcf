// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_DISK_INTERNAL_H
#define TRUSTED_REPLICA_REPLICA_DISK_INTERNAL_H

/* Shared by the files that write, compact and replay a journal, and their hooks in the replica. */

#include "trusted/abd/abd_disk.h"
#include "trusted/replica/replica_disk.h"
#include "trusted/replica/replica_flush.h"
#include "trusted/replica/replica_internal.h"
#include "trusted/wire/commit_wire.h"
#include "trusted/wire/disk_wire.h"

enum { HINT_HOMES = 16, HINT_LEN = TAG_WIRE_LEN + COMMIT_NAME_LEN, HINT_MAX = 32 * HINT_LEN };

/* STG-17: the commits of one home that this replica has accepted in this poll. */
struct disk_hint {
    uint32_t session, len;
    uint8_t body[HINT_MAX];
};

/* Where a snapshot stands: the question that a member who copies would ask next. */
struct disk_snapshot {
    uint32_t group;
    struct peer_ask ask;
    uint8_t key[KEY_MAX];
    uint64_t bytes, at_ns;
};

struct replica_disk {
    struct journal journal;
    bool is_synchronous, has_news;
    bool is_truncating;   /* The file that the last snapshot has replaced is not empty yet. */
    uint64_t timed_at_ns; /* The time up to here is recorded. */
    bool is_dated;        /* This process has recorded the next two in the present file (DUR-34). */
    uint64_t skipped_ms;
    int64_t date_offset_ms;
    uint64_t flushed_at_ns; /* when the last flush began */
    uint64_t growth_bytes;
    bool (*is_damaged)(void *ctx);
    struct disk_hint hints[HINT_HOMES];
    uint32_t hints_n;
    struct abd_gc_summary gc[GROUPS_MAX]; /* as recorded last */
    struct disk_snapshot snapshot;
    struct replica_flush flush;
    uint8_t scratch[JOURNAL_BLOCK]; /* a change must be recorded even when the heap is full */
};

/* replica_disk.c */
void replica_disk_put(struct replica_group *g, enum disk_record kind, struct bytes head,
                      struct bytes rest);
void replica_disk_put_gc(struct replica_group *g);
void replica_disk_put_time(struct replica *r);
void replica_disk_put_gc_changes(struct replica *r);
/* When a flush is wanted that only records the time (DUR-21). */
uint64_t replica_disk_time_deadline(const struct replica *r);
void replica_disk_on_hint(struct replica *r, const struct rpc_event *e);
/* A group begins here without keys. */
void replica_disk_add_group(struct replica_group *g);
/* A group begins with the keys of its parent. */
void replica_disk_add_child(struct replica_group *g);
/* GROW-11 */
void replica_disk_put_groups(struct replica *r);
void replica_disk_fini(struct replica *r);

/* replica_snapshot.c */
uint64_t replica_snapshot_deadline(const struct replica *r);
void replica_snapshot_rewind(struct replica_disk *d);
void replica_snapshot_tick(struct replica *r);

/* A file may begin while the date is wrong, and set the timers back later (EXP-13). So the time of
 * a replay begins above all that a shard can skip. */
static const uint64_t REPLAY_ORIGIN_MS = UINT64_C(1) << 46;

/* replica_replay.c. The last record of collection of each group is kept for the end. */
struct disk_replay {
    struct replica *replica;
    uint32_t groups_n; /* when the record was written */
    struct mbytes scratch;
    uint64_t ms;      /* REPLAY_ORIGIN_MS, and all records of time so far */
    int64_t date_ms;  /* the date at that point; 0: unknown */
    uint64_t lead_ms; /* replica_date_lead_ms there; at most `ms` */
    struct mbytes gc[GROUPS_MAX];
    bool is_sealed[GROUPS_MAX];
};
enum err replica_replay(void *replay, struct bytes record);
void replica_replay_fini(struct disk_replay *p);

#endif
