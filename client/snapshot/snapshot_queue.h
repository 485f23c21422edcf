// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_SNAPSHOT_SNAPSHOT_QUEUE_H
#define CLIENT_SNAPSHOT_SNAPSHOT_QUEUE_H

/*
 * The items that read views have sent, in the order of position, view and arrival: a merge of
 * sorted runs. A page is one run, and so is each entry of an undo log. When those entries take too
 * much memory they are sorted into a run in a temporary file, as in an external merge sort.
 */

#include "trusted/wire/view_wire.h"

/* Temporary files. Each is written, and then read once. `false` means that it has failed. */
struct snapshot_spill {
    size_t memory_bytes; /* for entries of undo logs */
    void *context;
    void *(*create)(void *context); /* NULL: there is none to be had, so memory has to do */
    bool (*write)(void *file, const void *p, size_t n);
    bool (*read)(void *file, void *to, size_t n);
    void (*close)(void *file);
};

struct snapshot_queued {
    uint32_t view;
    uint8_t stage;
    struct view_item item;
};

/* All zero but for the first two is an empty one. */
struct snapshot_queue {
    bool is_down;
    const struct snapshot_spill *spill; /* may be NULL */
    struct snapshot_run **runs;         /* a binary heap */
    size_t n, room, files_n;
    size_t logged_bytes, unspillable_bytes;
    uint64_t arrivals;
    struct snapshot_spilling *spilling; /* NULL: no file is being written */
};

/* These fail with FULL (no memory) or IO (a temporary file); the queue is then only to be cleared.
 * `items` are well formed and ascending, and are copied. An entry of an undo log is one item. */
enum err snapshot_queue_add(struct snapshot_queue *q, uint32_t view, uint8_t stage,
                            struct bytes items, bool is_logged);
enum err snapshot_queue_pop(struct snapshot_queue *q);
/* Writes up to so many items to the temporary file that is under way. That is done bit by bit,
 * because replicas wait for a reader that stands still. BUSY: it is not finished, and until then
 * the queue can only be added to. */
enum err snapshot_queue_spill(struct snapshot_queue *q, size_t items_n);
/* NULL: it is empty. Good until the next change. */
const struct snapshot_queued *snapshot_queue_first(const struct snapshot_queue *q);
void snapshot_queue_clear(struct snapshot_queue *q);

#endif
