// SPDX-License-Identifier: Apache-2.0
#include "client/snapshot/snapshot_queue.h"

#include <stdlib.h>

enum { FILES_MAX = 64 }; /* More are merged into one. */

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

static int compare_keys(const struct snapshot_queue *q, const struct snapshot_queued *a,
                        const struct snapshot_queued *b)
{
    int order = view_position_compare((struct view_position){a->stage, a->item.key},
                                      (struct view_position){b->stage, b->item.key}, q->is_down);

    return order != 0 ? order : (a->view > b->view) - (a->view < b->view);
}

static bool is_before(const struct snapshot_queue *q, size_t i, size_t k)
{
    int order = compare_keys(q, &q->runs[i]->first, &q->runs[k]->first);

    return order != 0 ? order < 0 : q->runs[i]->arrival < q->runs[k]->arrival;
}

static void swap(struct snapshot_queue *q, size_t i, size_t k)
{
    struct snapshot_run *run = q->runs[i];

    q->runs[i] = q->runs[k];
    q->runs[k] = run;
}

static void sift_down(struct snapshot_queue *q, size_t i)
{
    for (size_t child; (child = 2 * i + 1) < q->n; i = child) {
        child += child + 1 < q->n && is_before(q, child + 1, child);
        if (!is_before(q, child, i)) {
            return;
        }
        swap(q, i, child);
    }
}

static void free_run(const struct snapshot_queue *q, struct snapshot_run *run)
{
    if (run->file != NULL) {
        q->spill->close(run->file);
    }
    free(run->buffer);
    free(run);
}

/* Takes the run over, also when it fails. */
static RESULT push(struct snapshot_queue *q, struct snapshot_run *run)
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
    for (size_t i = q->n - 1; i > 0 && is_before(q, i, (i - 1) / 2); i = (i - 1) / 2) {
        swap(q, i, (i - 1) / 2);
    }
    return OK;
}

static RESULT read_spilled(const struct snapshot_queue *q, struct snapshot_run *run)
{
    struct spilled head;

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
static RESULT advance(const struct snapshot_queue *q, struct snapshot_run *run)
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

RESULT snapshot_queue_pop(struct snapshot_queue *q)
{
    struct snapshot_run *run = q->runs[0];
    enum err err = advance(q, run);

    if (err != OK) {
        q->runs[0] = q->runs[--q->n];
        q->logged_bytes -= run->logged_bytes;
        q->files_n -= run->file != NULL;
        free_run(q, run);
    }
    sift_down(q, 0);
    return err == ERR_NOT_FOUND ? OK : err;
}

const struct snapshot_queued *snapshot_queue_first(const struct snapshot_queue *q)
{
    return q->n == 0 ? NULL : &q->runs[0]->first;
}

void snapshot_queue_clear(struct snapshot_queue *q)
{
    for (size_t i = 0; i < q->n; i++) {
        free_run(q, q->runs[i]);
    }
    free(q->runs);
    *q = (struct snapshot_queue){.is_down = q->is_down, .spill = q->spill};
}

/* ---- spilling ---- */

/* Only the first entry of a view for a key counts (SNAP-4), so a hot key takes no more room. */
static RESULT write_all(struct snapshot_queue *from, void *file)
{
    struct snapshot_queued last = {0};
    uint8_t last_key[KEY_MAX];

    while (from->n > 0) {
        const struct snapshot_run *run = from->runs[0];
        const struct spilled head = {run->arrival, run->first.view, (uint32_t)run->encoded.n,
                                     run->first.stage, 0};

        if (compare_keys(from, &last, &run->first) != 0) {
            TRY(from->spill->write(file, &head, sizeof(head)) &&
                        from->spill->write(file, run->encoded.p, run->encoded.n)
                    ? OK
                    : ERR_IO);
            last = run->first;
            last.item.key.p = memcpy(last_key, last.item.key.p, last.item.key.n);
        }
        TRY(snapshot_queue_pop(from));
    }
    return from->spill->write(file, &(struct spilled){0}, sizeof(struct spilled)) &&
                   from->spill->rewind(file)
               ? OK
               : ERR_IO;
}

/* Moves the entries of undo logs, and the files if there are too many, into a new file. */
static RESULT spill(struct snapshot_queue *q, struct snapshot_run *to)
{
    struct snapshot_queue all = *q, moving = {.is_down = q->is_down, .spill = q->spill};
    enum err err = OK;

    *q = moving;
    q->arrivals = all.arrivals;
    for (size_t i = 0; i < all.n; i++) {
        struct snapshot_run *run = all.runs[i];
        bool moves = run->logged_bytes != 0 || (run->file != NULL && all.files_n >= FILES_MAX);

        err = push(moves ? &moving : q, run) == OK ? err : ERR_FULL;
    }
    free(all.runs);
    err = err == OK ? write_all(&moving, to->file) : err;
    err = err == OK ? advance(q, to) : err;
    snapshot_queue_clear(&moving);
    if (err != OK) {
        free_run(q, to);
        return err;
    }
    return push(q, to);
}

static RESULT bound_memory(struct snapshot_queue *q)
{
    struct snapshot_run *run;

    if (q->spill == NULL || q->logged_bytes <= q->unspillable_bytes + q->spill->memory_bytes) {
        return OK;
    }
    run = calloc(1, sizeof(*run));
    TRY(run != NULL ? OK : ERR_FULL);
    run->file = q->spill->create(q->spill->context);
    if (run->file == NULL) {
        q->unspillable_bytes = q->logged_bytes;
        free(run);
        return OK;
    }
    return spill(q, run);
}

RESULT snapshot_queue_add(struct snapshot_queue *q, uint32_t view, uint8_t stage,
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
