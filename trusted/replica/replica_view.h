// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_VIEW_H
#define TRUSTED_REPLICA_REPLICA_VIEW_H

/*
 * Read views: what this replica held of a group at one instant, for a client that takes a snapshot
 * (docs/internals/protocol/snapshot.md). A view is the live store, and an undo log of the keys that
 * change before the reader has come to them.
 *
 *   replica_view.c       opening, confirming and ending views; the pause
 *   replica_view_read.c  items, the undo log and pages
 */

#include "trusted/rpc/rpc.h"
#include "trusted/store/store.h"
#include "trusted/wire/client_wire.h"
#include "trusted/wire/view_wire.h"

enum { VIEWS_MAX = 4 }; /* of one group in one shard */

struct view_entry {
    struct view_entry *next;
    uint32_t block_bytes, len;
    uint8_t item[];
};

struct view {
    struct replica_group *group;
    uint64_t id, asked_ns;
    uint64_t opened_ms; /* by abd_timer_after */
    uint64_t opened_ts; /* A tag with a greater timestamp was written later. */
    enum err failure;   /* If there is one, the view only waits to tell its reader. */
    bool is_confirmed, wants_pause;
    bool shows_access_log; /* Its reader has that right (LOG-2). */
    uint8_t flags;
    struct bytes low, high;
    struct view_position after;
    struct view_entry *log, **log_end;
    uint64_t taken; /* entries that have left the log */
    size_t log_bytes;
    uint8_t low_bytes[KEY_MAX], high_bytes[KEY_MAX], after_bytes[KEY_MAX];
};

/* Of a shard. All zero at the beginning, but for due_ns. */
struct replica_views {
    bool is_paused, is_backlogged;
    uint32_t wanting_pause_n;
    uint64_t due_ns;
    uint64_t paused_ns, pause_ends_ns;
    uint64_t rested_ns; /* when all earlier pauses are paid for (SNAP-8) */
    uint64_t log_bytes;
    uint64_t freed_bytes; /* in the pages whose deletes were admitted since the last READ */
    uint64_t backlog_ends_ns, read_ns;  /* when a backlog has lasted too long; the last READ */
    uint64_t opened, failed, paused_us; /* totals */
};

struct replica;

/* ---- replica_view.c ---- */

/* `g` is the group that the request names, and votes here. */
void replica_on_view(struct replica_group *g, const struct rpc_event *e,
                     const struct client_request *m);
void replica_views_tick(struct replica *r);
bool replica_has_views(const struct replica_group *g);
/* `tag` is NULL if the key is about to be removed. */
void replica_views_before_change(struct replica_group *g, struct bytes key, const struct tag *tag);
/* SNAP-10: whether a conditional delete of this key has to wait for a reader. */
bool replica_views_delay_delete(struct replica_group *g, struct bytes key);
/* Before the group goes. */
void replica_views_end(struct replica_group *g);
/* While the shard is paused: whether this datagram is to be dropped. */
bool replica_views_drop(const struct replica *r, struct bytes datagram);

/* ---- replica_view_read.c ---- */

/* Whether the reader still needs this key. */
bool view_needs(const struct view *v, struct bytes key);
/* Adds what the key holds to the undo log. ENCLAVE_MEMORY, INTEGRITY, LOST */
enum err view_log(struct view *v, struct bytes key, const struct store_entry *held);
/* Removes entries from the log until it is empty, or so many have left it in all. */
void view_trim(struct view *v, uint64_t taken);
/* Answers READ, unless the view fails: MALFORMED, INTEGRITY, LOST. */
enum err view_read(struct view *v, struct rpc_request to, const struct view_request *m);

#endif
