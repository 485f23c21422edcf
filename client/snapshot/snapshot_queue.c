// SPDX-License-Identifier: Apache-2.0
#include "client/snapshot/snapshot_queue.h"

#include "common/binary_heap.h"
#include "common/check.h"

#include <stdlib.h>

enum {
    FILES_MAX = 64, /* More are merged into one. */
    SPILL_PACE = 4, /* Items that are written for each that comes, at least. */
};

/* What stands before each item in a file. */
struct spilled {
    uint64_t arrival;
    uint32_t view, len, stage, unused;
};

struct snapshot_run {
    struct snapshot_queued first;
    uint64_t arrival;
    struct bytes encoded, rest; /* `first` as it came, and what follows it in memory */
    size_t logged_bytes;        /* 0 unless it is an entry of an undo log */
    void *file;
    uint8_t *buffer; /* for one item of the file */
    uint8_t items[];
};

struct snapshot_spilling {
    struct snapshot_queue from;
    struct snapshot_run *to;
    size_t pace;
    struct snapshot_queued last; /* that was written */
    uint8_t last_key[KEY_MAX];
};

static int compare_keys(const struct snapshot_queue *q, const struct snapshot_queued *a,
                        const struct snapshot_queued *b)
{
    int order = view_position_compare((struct view_position){a->stage, a->item.key},
                                      (struct view_position){b->stage, b->item.key}, q->is_down);

    return order != 0 ? order : (a->view > b->view) - (a->view < b->view);
}

static bool is_before(void *owner, size_t i, size_t k)
{
    const struct snapshot_queue *q = owner;
    int order = compare_keys(q, &q->runs[i]->first, &q->runs[k]->first);

    return order != 0 ? order < 0 : q->runs[i]->arrival < q->runs[k]->arrival;
}

static void swap(void *owner, size_t i, size_t k)
{
    struct snapshot_queue *q = owner;
    struct snapshot_run *run = q->runs[i];

    q->runs[i] = q->runs[k];
    q->runs[k] = run;
}

static const struct heap_order by_key = {is_before, swap};

static void free_run(const struct snapshot_queue *q, struct snapshot_run *run)
{
    if (run->file != NULL) {
        CHECK(q->spill != NULL);
        q->spill->close(run->file);
    }
    free(run->buffer);
    free(run);
}

/* Takes the run over, also when it fails. */
static enum err push(struct snapshot_queue *q, struct snapshot_run *run)
{
    if (q->n == q->room) {
        struct snapshot_run **grown =
            reallocarray(q->runs, 2 * q->room + 64, sizeof(struct snapshot_run *));

        if (grown == NULL) {
            free_run(q, run);
            return ERR_FULL;
        }
        q->runs = grown;
        q->room = 2 * q->room + 64;
    }
    q->runs[q->n++] = run;
    q->logged_bytes += run->logged_bytes;
    q->files_n += run->file != NULL;
    (void)binary_heap_up(by_key, q, q->n - 1);
    return OK;
}

static enum err read_spilled(const struct snapshot_queue *q, struct snapshot_run *run)
{
    struct spilled head;

    CHECK(q->spill != NULL);
    TRY(q->spill->read(run->file, &head, sizeof(head)) ? OK : ERR_IO);
    if (head.len == 0) {
        return OK;
    }
    free(run->buffer);
    run->buffer = malloc(head.len);
    TRY(run->buffer != NULL ? OK : ERR_FULL);
    TRY(q->spill->read(run->file, run->buffer, head.len) ? OK : ERR_IO);
    run->rest = (struct bytes){run->buffer, head.len};
    run->arrival = head.arrival;
    run->first.view = head.view;
    run->first.stage = (uint8_t)head.stage;
    return OK;
}

/* NOT_FOUND: the run has ended. */
static enum err advance(const struct snapshot_queue *q, struct snapshot_run *run)
{
    TRY(run->file != NULL ? read_spilled(q, run) : OK);
    if (run->rest.n == 0) {
        return ERR_NOT_FOUND;
    }
    run->encoded = run->rest;
    TRY(view_item_decode(&run->rest, &run->first.item));
    run->encoded.n -= run->rest.n;
    return OK;
}

enum err snapshot_queue_pop(struct snapshot_queue *q)
{
    struct snapshot_run *run = q->runs[0];
    enum err err = advance(q, run);

    if (err != OK) {
        q->runs[0] = q->runs[--q->n];
        q->logged_bytes -= run->logged_bytes;
        q->files_n -= run->file != NULL;
        free_run(q, run);
    }
    binary_heap_down(by_key, q, 0, q->n);
    return err == ERR_NOT_FOUND ? OK : err;
}

const struct snapshot_queued *snapshot_queue_first(const struct snapshot_queue *q)
{
    return q->n == 0 ? NULL : &q->runs[0]->first;
}

static void free_runs(struct snapshot_queue *q)
{
    for (size_t i = 0; i < q->n; i++) {
        free_run(q, q->runs[i]);
    }
    free(q->runs);
}

static void end_spilling(struct snapshot_queue *q)
{
    free_runs(&q->spilling->from);
    free(q->spilling);
    q->spilling = NULL;
}

void snapshot_queue_clear(struct snapshot_queue *q)
{
    if (q->spilling != NULL) {
        free_run(q, q->spilling->to);
        end_spilling(q);
    }
    free_runs(q);
    *q = (struct snapshot_queue){.is_down = q->is_down, .spill = q->spill};
}

/* ---- spilling ---- */

static enum err write_bytes(const struct snapshot_spilling *s, const void *p, size_t n)
{
    return s->from.spill->write(s->to->file, p, n) ? OK : ERR_IO;
}

/* Only the first entry of a view for a key counts (SNAP-4), so a hot key takes no more room. */
static enum err write_first(struct snapshot_spilling *s)
{
    const struct snapshot_run *run = s->from.runs[0];
    const struct spilled head = {run->arrival, run->first.view, (uint32_t)run->encoded.n,
                                 run->first.stage, 0};

    if (compare_keys(&s->from, &s->last, &run->first) != 0) {
        TRY(write_bytes(s, &head, sizeof(head)));
        TRY(write_bytes(s, run->encoded.p, run->encoded.n));
        s->last = run->first;
        s->last.item.key.p = memcpy(s->last_key, run->first.item.key.p, run->first.item.key.n);
    }
    return snapshot_queue_pop(&s->from);
}

enum err snapshot_queue_spill(struct snapshot_queue *q, size_t items_n)
{
    struct snapshot_spilling *s = q->spilling;
    struct snapshot_run *to;

    if (s == NULL) {
        return OK;
    }
    for (size_t i = 0; s->from.n > 0; i++) {
        TRY(i < items_n ? write_first(s) : ERR_BUSY);
    }
    to = s->to;
    TRY(write_bytes(s, &(struct spilled){0}, sizeof(struct spilled)));
    TRY(advance(q, to));
    end_spilling(q);
    return push(q, to);
}

/* Sets the entries of undo logs aside for a new file, and the files too if there are too many. */
static enum err divide(struct snapshot_queue *q, struct snapshot_spilling *s)
{
    struct snapshot_run **runs = q->runs;
    const size_t n = q->n;
    const bool merges_files = q->files_n >= FILES_MAX;
    enum err err = OK;

    s->from = (struct snapshot_queue){.is_down = q->is_down, .spill = q->spill};
    s->pace = merges_files ? SPILL_PACE * FILES_MAX : SPILL_PACE;
    q->spilling = s;
    q->runs = NULL;
    q->n = q->room = q->files_n = q->logged_bytes = q->unspillable_bytes = 0;
    for (size_t i = 0; i < n; i++) {
        bool moves = runs[i]->logged_bytes != 0 || (runs[i]->file != NULL && merges_files);

        err = push(moves ? &s->from : q, runs[i]) == OK ? err : ERR_FULL;
    }
    free(runs);
    return err;
}

static enum err begin_spilling(struct snapshot_queue *q)
{
    struct snapshot_spilling *s = calloc(1, sizeof(*s));
    struct snapshot_run *to = calloc(1, sizeof(*to));

    if (s != NULL && to != NULL && (to->file = q->spill->create(q->spill->context)) != NULL) {
        s->to = to;
        return divide(q, s);
    }
    q->unspillable_bytes = q->logged_bytes;
    free(s);
    free(to);
    return OK;
}

static enum err bound_memory(struct snapshot_queue *q)
{
    const bool is_over =
        q->spill != NULL && q->logged_bytes > q->unspillable_bytes + q->spill->memory_bytes;
    enum err err =
        q->spilling == NULL ? OK : snapshot_queue_spill(q, is_over ? SIZE_MAX : q->spilling->pace);

    return err == OK && is_over ? begin_spilling(q) : err == ERR_BUSY ? OK : err;
}

enum err snapshot_queue_add(struct snapshot_queue *q, uint32_t view, uint8_t stage,
                            struct bytes items, bool is_logged)
{
    struct snapshot_run *run = malloc(sizeof(*run) + items.n);

    TRY(run != NULL ? OK : ERR_FULL);
    *run = (struct snapshot_run){.first = {.view = view, .stage = stage},
                                 .arrival = q->arrivals++,
                                 .logged_bytes = is_logged ? sizeof(*run) + items.n : 0};
    bytes_copy(run->items, items);
    run->rest = (struct bytes){run->items, items.n};
    if (advance(q, run) != OK) {
        free(run);
        return OK; /* A last page may be empty. */
    }
    TRY(push(q, run));
    return bound_memory(q);
}
