// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_ABD_DISK_H
#define TRUSTED_ABD_ABD_DISK_H

/* What durable mode needs of a register besides what a copy takes (DUR-3, DUR-8). */

#include "trusted/abd/abd.h"
#include "trusted/wire/copy_wire.h"
#include "trusted/wire/disk_wire.h"

/* How long a flush of this replica's disk takes (SPC-11). */
struct abd_disk_speed {
    uint64_t usual_ns;  /* the shorter of the last two, so that a single stall does not count */
    uint64_t latest_ns; /* the last one, or the running one if that has taken longer */
};

struct abd_disk_calls {
    /* This replica has accepted a proposal, or has imported one. */
    void (*accepted)(void *ctx, const struct abd_rmw_item *item);
    /* What it holds of the key must be flushed before its next message (DUR-20). An empty key
     * stands for all. */
    void (*needs_flush)(void *ctx, struct bytes key);
    /* A copy has shortened a timer (EXP-6). The value is only a head, with the time left. */
    void (*timer_set)(void *ctx, const struct copy_entry *e);
    /* A record about a staged commit, which must be flushed before the next message (STG-12). With
     * `may_wait`, it may wait until needs_flush names commit_key(). */
    void (*commit)(void *ctx, enum disk_record kind, struct bytes head, struct bytes rest,
                   bool may_wait);
    /* This replica has accepted a commit, and may tell its home before the flush (STG-17). */
    void (*hint)(void *ctx, uint8_t home, struct tag tag, const struct write_name *name);
    /* Whether even plain writes are flushed before they are answered. */
    bool (*is_synchronous)(const void *ctx);
    /* The last record has a plain write of this key, which needs_flush has to find (STG-30). */
    void (*note_plain)(void *ctx, struct bytes key);
    struct abd_disk_speed (*speed)(const void *ctx);
};
/* `calls` must outlive the register. */
void abd_disk_watch(struct abd *a, const struct abd_disk_calls *calls, void *ctx);
/* Whether a key may have a time to live. */
bool abd_disk_has_timers(const struct abd *a);
/* As the answer to LEASE. */
uint64_t abd_disk_time_left(struct abd *a, struct bytes key, struct tag lease);

/* Changes whenever abd_gc_export would say something else. It has no padding. */
struct abd_gc_summary {
    uint64_t floor, ballot;
    uint32_t gc, stamp, listed_n, is_sealed;
};
struct abd_gc_summary abd_disk_gc_summary(const struct abd *a);

/* STG-17: takes a hint from a peer. */
void abd_disk_on_hint(struct abd *a, uint8_t peer, struct bytes hint);
/* Records again what a snapshot needs of staged commits. */
void abd_disk_put_commits(struct abd *a);

/* Replaying, before the first step. ENCLAVE_MEMORY, HOST_MEMORY, LOST, MALFORMED */
enum err abd_disk_replay(struct abd *a, const struct copy_entry *e);
/* DUR-21: the journal has recorded so much time up to here, and all timers have run for it. */
void abd_disk_replay_time(struct abd *a, uint64_t ms);
/* The head of the entry says how much time its lease has left. */
enum err abd_disk_replay_timer(struct abd *a, const struct copy_entry *e);
enum err abd_disk_replay_drop(struct abd *a, struct bytes key, struct tag tag);
/* Applies those results of a DISK_COMMIT whose keys lie in its slots. */
enum err abd_disk_replay_commit(struct abd *a, struct bytes record, struct abd_out *scratch);
/* Ends the replay with the last page of abd_gc_export, which may be empty. */
enum err abd_disk_resume(struct abd *a, struct bytes gc, bool is_sealed, struct abd_out *scratch);

#endif
