// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/disk_writer.h"

#include "common/arithmetic.h"
#include "common/check.h"

#include <stdlib.h>

enum {
    QUEUE_BYTES = 16 << 20, /* of all shards together */
    QUEUE_BYTES_MIN = 1 << 20,
    QUEUE_CALLS = 16, /* Appends merge, and a journal has at most three flushes outstanding. */
    WRITE_BYTES = 256 << 10, /* So much is written without a flush asking for it. */
    STACK_BYTES = 256 << 10,
};

struct call {
    enum { CALL_APPEND, CALL_FLUSH, CALL_CUT } kind;
    unsigned file;
    uint64_t bytes; /* that are appended, or that a cut leaves */
};

struct queue {
    struct call calls[QUEUE_CALLS];
    size_t calls_n, data_len;
    uint8_t *data;
    bool is_due;
};

struct disk_writer {
    struct disk_files *files;
    void (*wake)(void *ctx);
    void *ctx;
    _Atomic uint64_t flushes, cuts; /* that are complete */
    pthread_t write_thread, space_thread;
    bool has_write_thread, has_space_thread;
    size_t capacity; /* of each queue's data */

    pthread_mutex_t lock; /* over what follows */
    pthread_cond_t can_write, can_queue, has_space_work;
    bool is_queueing, is_stopping;
    struct queue queues[2], *filling; /* The other one is being written. */
    struct call cut;
    bool has_cut;
    unsigned files_to_adjust; /* a bit for each */
};

static void perform(struct disk_writer *w, struct call c, const uint8_t *data)
{
    switch (c.kind) {
    case CALL_APPEND:
        disk_files_append(w->files, c.file, (struct bytes){data, c.bytes});
        break;
    case CALL_FLUSH:
        disk_files_flush(w->files, c.file);
        w->flushes++;
        break;
    case CALL_CUT:
        disk_files_cut(w->files, c.file, c.bytes);
        w->cuts++;
        break;
    }
}

/* ---- the threads ---- */

static void hand_over_cut(struct disk_writer *w, struct call c)
{
    (void)pthread_mutex_lock(&w->lock);
    CHECK(!w->has_cut);
    w->cut = c;
    w->has_cut = true;
    (void)pthread_cond_signal(&w->has_space_work);
    (void)pthread_mutex_unlock(&w->lock);
}

static void write_queue(struct disk_writer *w, struct queue *q)
{
    const uint8_t *data = q->data;

    for (const struct call *c = q->calls; c < q->calls + q->calls_n; c++) {
        if (c->kind == CALL_CUT) {
            hand_over_cut(w, *c);
        } else if (c->kind == CALL_FLUSH) {
            perform(w, *c, NULL);
            w->wake(w->ctx);
        } else {
            perform(w, *c, data);
            data += c->bytes;
        }
    }
    q->calls_n = q->data_len = 0;
    q->is_due = false;
}

static void *keep_writing(void *writer)
{
    struct disk_writer *w = writer;

    (void)pthread_mutex_lock(&w->lock);
    while (!w->is_stopping || w->filling->calls_n != 0) {
        struct queue *q = w->filling;

        if (!q->is_due && !w->is_stopping) {
            (void)pthread_cond_wait(&w->can_write, &w->lock);
            continue;
        }
        w->filling = &w->queues[q == &w->queues[0]];
        (void)pthread_cond_signal(&w->can_queue);
        (void)pthread_mutex_unlock(&w->lock);
        write_queue(w, q);
        (void)pthread_mutex_lock(&w->lock);
    }
    w->is_queueing = false;
    (void)pthread_cond_signal(&w->can_queue);
    (void)pthread_cond_signal(&w->has_space_work);
    (void)pthread_mutex_unlock(&w->lock);
    return NULL;
}

static void *keep_space(void *writer)
{
    struct disk_writer *w = writer;

    (void)pthread_mutex_lock(&w->lock);
    while (!w->is_stopping || w->is_queueing || w->has_cut) {
        const struct call cut = w->cut;
        const bool has_cut = w->has_cut;
        const unsigned files = w->files_to_adjust;

        if (!has_cut && files == 0) {
            (void)pthread_cond_wait(&w->has_space_work, &w->lock);
            continue;
        }
        w->has_cut = false;
        w->files_to_adjust = 0;
        (void)pthread_mutex_unlock(&w->lock);
        for (unsigned file = 0; file < JOURNAL_FILES; file++) {
            if ((files >> file & 1) != 0) {
                disk_files_adjust(w->files, file);
            }
        }
        if (has_cut) {
            perform(w, cut, NULL);
            w->wake(w->ctx);
        }
        (void)pthread_mutex_lock(&w->lock);
    }
    (void)pthread_mutex_unlock(&w->lock);
    return NULL;
}

/* ---- the shard's calls ---- */

static void enqueue(struct queue *q, struct call c, struct bytes data)
{
    struct call *last = &q->calls[q->calls_n == 0 ? 0 : q->calls_n - 1];

    if (q->calls_n != 0 && c.kind == CALL_APPEND && last->kind == CALL_APPEND &&
        last->file == c.file) {
        last->bytes += c.bytes;
    } else {
        q->calls[q->calls_n++] = c;
    }
    bytes_copy(q->data + q->data_len, data);
    q->data_len += data.n;
    q->is_due |= c.kind != CALL_APPEND || q->data_len >= WRITE_BYTES || q->calls_n == QUEUE_CALLS;
}

/* A full queue stops the shard, which bounds the memory that a stalled disk takes. */
static void submit(struct disk_writer *w, struct call c, struct bytes data)
{
    bool is_due = false;

    (void)pthread_mutex_lock(&w->lock);
    while (w->is_queueing && (w->is_stopping || w->filling->calls_n == QUEUE_CALLS ||
                              w->filling->data_len + data.n > w->capacity)) {
        (void)pthread_cond_wait(&w->can_queue, &w->lock);
    }
    if (w->is_queueing) {
        enqueue(w->filling, c, data);
        is_due = w->filling->is_due;
    } else {
        perform(w, c, data.p);
    }
    (void)pthread_mutex_unlock(&w->lock);
    if (is_due) {
        (void)pthread_cond_signal(&w->can_write);
    }
}

static bool read_at(void *writer, unsigned file, uint64_t at, struct mbytes to)
{
    return disk_files_read(((struct disk_writer *)writer)->files, file, at, to);
}

static void append(void *writer, unsigned file, struct bytes block)
{
    submit(writer, (struct call){CALL_APPEND, file, block.n}, block);
}

static void cut(void *writer, unsigned file, uint64_t size)
{
    struct disk_writer *w = writer;

    w->files->is_cut_pending[file] = true;
    submit(w, (struct call){CALL_CUT, file, size}, (struct bytes){0});
}

static void flush(void *writer, unsigned file)
{
    submit(writer, (struct call){CALL_FLUSH, file, 0}, (struct bytes){0});
}

static struct journal_calls completed(void *writer)
{
    const struct disk_writer *w = writer;

    return (struct journal_calls){w->flushes, w->cuts};
}

struct journal_disk disk_writer_calls(struct disk_writer *w)
{
    return (struct journal_disk){w, read_at, append, cut, flush, completed};
}

bool disk_writer_is_damaged(void *writer)
{
    return disk_files_are_damaged(((const struct disk_writer *)writer)->files);
}

uint64_t disk_writer_reserve(void *writer, unsigned file, uint64_t size)
{
    struct disk_writer *w = writer;
    const uint64_t reserved = disk_files_reserve(w->files, file, size);

    if (disk_files_needs_adjusting(w->files, file)) {
        (void)pthread_mutex_lock(&w->lock);
        w->files_to_adjust |= 1U << file;
        (void)pthread_cond_signal(&w->has_space_work);
        (void)pthread_mutex_unlock(&w->lock);
    }
    return reserved;
}

void disk_writer_transfer(void *writer, unsigned from, uint64_t bytes)
{
    disk_files_transfer(((struct disk_writer *)writer)->files, from, bytes);
}

/* ---- life ---- */

struct disk_writer *disk_writer_new(struct disk_files *files, void (*wake)(void *ctx), void *ctx)
{
    struct disk_writer *w = calloc(1, sizeof(*w));

    if (w != NULL) {
        w->files = files;
        w->wake = wake;
        w->ctx = ctx;
        w->filling = &w->queues[0];
        (void)pthread_mutex_init(&w->lock, NULL);
        (void)pthread_cond_init(&w->can_write, NULL);
        (void)pthread_cond_init(&w->can_queue, NULL);
        (void)pthread_cond_init(&w->has_space_work, NULL);
    }
    return w;
}

bool disk_writer_start(struct disk_writer *w, uint32_t shards_n)
{
    pthread_attr_t attr;

    w->capacity = greater(QUEUE_BYTES / shards_n, QUEUE_BYTES_MIN);
    w->queues[0].data = malloc(w->capacity);
    w->queues[1].data = malloc(w->capacity);
    if (w->queues[0].data == NULL || w->queues[1].data == NULL || pthread_attr_init(&attr) != 0) {
        return false;
    }
    (void)pthread_attr_setstacksize(&attr, STACK_BYTES);
    w->has_space_thread = pthread_create(&w->space_thread, &attr, keep_space, w) == 0;
    w->has_write_thread =
        w->has_space_thread && pthread_create(&w->write_thread, &attr, keep_writing, w) == 0;
    (void)pthread_attr_destroy(&attr);
    (void)pthread_mutex_lock(&w->lock);
    w->is_queueing = w->has_write_thread;
    (void)pthread_mutex_unlock(&w->lock);
    return w->has_write_thread;
}

void disk_writer_stop(struct disk_writer *w)
{
    (void)pthread_mutex_lock(&w->lock);
    w->is_stopping = true;
    (void)pthread_cond_signal(&w->can_write);
    (void)pthread_cond_signal(&w->has_space_work);
    (void)pthread_mutex_unlock(&w->lock);
    if (w->has_write_thread) {
        (void)pthread_join(w->write_thread, NULL);
    }
    if (w->has_space_thread) {
        (void)pthread_join(w->space_thread, NULL);
    }
    w->has_write_thread = w->has_space_thread = false;
}

void disk_writer_free(struct disk_writer *w)
{
    if (w != NULL) {
        free(w->queues[0].data);
        free(w->queues[1].data);
        free(w);
    }
}
