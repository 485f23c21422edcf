// SPDX-License-Identifier: Apache-2.0
/*
 * The lifetimes of rows. A removed row waits in a queue until the views that were open at its
 * removal have closed. Later views do not see it, so they do not keep it.
 */
#include "common/check.h"
#include "gateway/search/row.h"

#include <libstemmer.h>

enum {
    ROW_STEPS = 300,
    UNPAUSED_BYTES_MAX = 64 * 1024, /* of cells, for a caller that cannot pause */
    FREED_AT_ONCE = 2048,           /* cells or words */
};

static size_t rows_size(const struct schema *schema)
{
    return sizeof(struct rows) + schema->fields.n * sizeof(struct field_columns);
}

struct rows *rows_new(struct memory *memory, const struct schema *schema,
                      const uint8_t secret[static SIPHASH_KEY_LEN])
{
    struct rows *rows = memory_take(memory, rows_size(schema));
    bool has_text = false;

    if (rows == nullptr) {
        return nullptr;
    }
    *rows = (struct rows){
        .memory = memory,
        .schema = schema,
        .dictionary = {.memory = memory, .words = column_new(memory, sizeof(struct word))},
        .headers = column_new(memory, sizeof(struct row)),
        .live = {.memory = memory},
        .first_free = NO_ROW,
        .first_removed = NO_ROW,
    };
    memcpy(rows->dictionary.secret, secret, SIPHASH_KEY_LEN);
    for (size_t i = 0; i < schema->fields.n; i++) {
        const size_t codes_n = vector_codes_n(schema->fields.items[i]);

        has_text = has_text || schema->fields.items[i]->type == FIELD_TEXT;
        rows->fields[i] = (struct field_columns){
            .columns = {
                column_new(memory, sizeof(struct cell)),
                column_new(memory, codes_n == 0 ? 0 : sizeof(struct vector_summary) + codes_n),
                column_new(memory, codes_n),
            }};
    }
    if (has_text &&
        (rows->dictionary.stemmer = sb_stemmer_new(schema->language, nullptr)) == nullptr) {
        memory->failed = true;
        rows_free(rows);
        return nullptr;
    }
    return rows;
}

static bool resize_columns(struct rows *rows, size_t n)
{
    bool fits = column_resize(&rows->headers, n);

    for (size_t i = 0; fits && i < rows->schema->fields.n * FIELD_COLUMNS; i++) {
        fits = column_resize(&rows->fields[i / FIELD_COLUMNS].columns[i % FIELD_COLUMNS], n);
    }
    return fits;
}

static struct bits live_rows(const struct rows *rows)
{
    return (struct bits){(void *)rows->live.p, rows->live.end / sizeof(uint64_t)};
}

/* Returns an empty row that no view sees, or NO_ROW for lack of memory. */
static uint32_t take_row(struct rows *rows)
{
    static const uint8_t no_bits[sizeof(uint64_t)] = {};
    uint32_t row = rows->first_free;

    if (row != NO_ROW) {
        rows->first_free = row_at(rows, row)->next;
        return row;
    }
    row = rows->end;
    if (row / 64 == live_rows(rows).n && row < INT32_MAX) {
        buffer_append(&rows->live, (struct bytes){no_bits, sizeof(no_bits)});
    }
    if (row / 64 == live_rows(rows).n || !resize_columns(rows, row + 1)) {
        return NO_ROW;
    }
    *row_at(rows, row) = (struct row){};
    for (uint32_t i = 0; i < rows->schema->fields.n; i++) {
        *cell_at(rows, i, row) = (struct cell){};
    }
    return rows->end++;
}

/* Without a job it leaves the dictionary alone, which is about to be freed. */
static void free_row(struct job *job, struct rows *rows, uint32_t row)
{
    struct row *header = row_at(rows, row);

    for (uint32_t i = 0; i < rows->schema->fields.n; i++) {
        struct cell *cell = cell_at(rows, i, row);

        if (job != nullptr && field_has_words(rows->schema->fields.items[i])) {
            words_release(job, rows, cell_values(cell), cell->size / sizeof(uint32_t));
        }
        if (cell->size > sizeof(cell->few)) {
            memory_give(rows->memory, cell->many, cell->size);
        }
        *cell = (struct cell){};
    }
    memory_give(rows->memory, header->key, header->key_size + 1);
    *header = (struct row){.next = rows->first_free};
    rows->first_free = row;
}

/* Frees removed rows that no view sees. Without `work` it frees one, and only a small one. */
static void reclaim(struct rows *rows, struct work *work)
{
    struct job job = {.work = work};

    for (uint32_t row; (row = rows->first_removed) != NO_ROW;) {
        size_t size = 0;

        for (uint32_t i = 0; work == nullptr && i < rows->schema->fields.n; i++) {
            size += cell_at(rows, i, row)->size;
        }
        if (size > UNPAUSED_BYTES_MAX ||
            (rows->oldest != nullptr && rows->oldest->number <= row_at(rows, row)->removed_at)) {
            return;
        }
        rows->first_removed = row_at(rows, row)->next;
        free_row(&job, rows, row);
        if (work == nullptr || !job_spend(&job, ROW_STEPS + 20 * rows->schema->fields.n)) {
            return;
        }
    }
}

static void retire(struct rows *rows, uint32_t row)
{
    row_at(rows, row)->removed_at = rows->views_n;
    row_at(rows, row)->next = NO_ROW;
    if (rows->first_removed == NO_ROW) {
        rows->first_removed = row;
    } else {
        row_at(rows, rows->last_removed)->next = row;
    }
    rows->last_removed = row;
}

/* Makes a row that no view sees yet. */
static enum row_outcome make_row(struct rows *rows, const struct document *d, struct job job,
                                 uint32_t *ret_row, const char **ret_why)
{
    const uint32_t row = take_row(rows);

    if (row == NO_ROW) {
        return ROW_FAILED;
    }
    struct row *header = row_at(rows, row);

    header->stamp = d->stamp;
    header->key_size = d->key.n;
    header->key = memory_take(rows->memory, d->key.n + 1);
    if (header->key == nullptr) {
        job_stop(&job);
    } else {
        job_move(&job, header->key, d->key);
    }
    *ret_why = cells_fill(&job, rows, row, d);
    job_clear(&job);
    if (!job_spend(&job, ROW_STEPS)) {
        free_row(&job, rows, row);
        return *ret_why != nullptr ? ROW_UNFIT : ROW_FAILED;
    }
    *ret_row = row;
    return ROW_ADDED;
}

enum row_outcome rows_add(struct rows *rows, const struct document *d, struct work *work,
                          uint32_t *ret_row, const char **ret_why)
{
    reclaim(rows, work);
    const enum row_outcome outcome =
        make_row(rows, d, (struct job){.memory = rows->memory, .work = work}, ret_row, ret_why);

    if (outcome == ROW_ADDED) {
        bits_put(live_rows(rows), *ret_row, true);
        rows->live_n++;
        rows->live_length += row_at(rows, *ret_row)->length;
    }
    return outcome;
}

void rows_remove(struct rows *rows, uint32_t row)
{
    CHECK(bits_has(live_rows(rows), row));
    bits_put(live_rows(rows), row, false);
    rows->live_n--;
    rows->live_length -= row_at(rows, row)->length;
    retire(rows, row);
    reclaim(rows, nullptr);
}

size_t rows_count(const struct rows *rows)
{
    return rows->live_n;
}

bool rows_free_part(struct rows *rows)
{
    CHECK(rows->oldest == nullptr);
    for (size_t n = 0; rows->end > 0 && n < FREED_AT_ONCE; n += rows->schema->fields.n) {
        free_row(nullptr, rows, --rows->end);
    }
    resize_columns(rows, rows->end);
    for (size_t n = 0; dictionary_free_last(&rows->dictionary) && n < FREED_AT_ONCE; n++) {
    }
    if (rows->end > 0 || rows->dictionary.end > 0) {
        return false;
    }
    for (size_t i = 0; i < rows->schema->fields.n; i++) {
        memory_give(rows->memory, rows->fields[i].axis,
                    rows->schema->fields.items[i]->dimensions * sizeof(double));
    }
    sb_stemmer_delete(rows->dictionary.stemmer);
    buffer_clear(&rows->live);
    memory_give(rows->memory, rows, rows_size(rows->schema));
    return true;
}

void rows_free(struct rows *rows)
{
    while (rows != nullptr && !rows_free_part(rows)) {
    }
}

void view_open(struct job *job, struct rows *rows, struct view *view)
{
    struct bits copy = {};

    while (copy.n < live_rows(rows).n && !job->has_failed) { /* Rows may be added in a pause. */
        copy = bits_new(job, (size_t)rows->end + rows->end / 16 + 64);
    }
    if (copy.words != nullptr && !job->has_failed) {
        bytes_copy((uint8_t *)copy.words, buffer_bytes(&rows->live));
    }
    *view = (struct view){rows->newest, nullptr, ++rows->views_n, copy, rows->live_length};
    *(rows->newest == nullptr ? &rows->oldest : &rows->newest->newer) = view;
    rows->newest = view;
}

void view_close(struct rows *rows, struct view *view, struct work *work)
{
    *(view->older == nullptr ? &rows->oldest : &view->older->newer) = view->newer;
    *(view->newer == nullptr ? &rows->newest : &view->newer->older) = view->older;
    reclaim(rows, work);
}

void view_replace(struct job *job, struct rows *rows, struct view *view, uint32_t row,
                  const struct document *d)
{
    const struct job scratch = {.memory = job->memory, .work = job->work};
    const char *why;

    bits_put(view->rows, row, false);
    view->length -= row_at(rows, row)->length;
    const enum row_outcome outcome =
        d == nullptr ? ROW_UNFIT : make_row(rows, d, scratch, &row, &why);

    if (outcome != ROW_ADDED) {
        job->has_failed = job->has_failed || outcome == ROW_FAILED;
        return;
    }
    retire(rows, row); /* It lasts as long as this view. */
    if (row / 64 >= view->rows.n) {
        const struct bits larger = bits_new(job, (size_t)row + row / 4 + 1);

        if (larger.n > 0) {
            job_move(job, larger.words,
                     (struct bytes){(void *)view->rows.words, view->rows.n * sizeof(uint64_t)});
            view->rows = larger;
        }
    }
    bits_put(view->rows, row, true);
    view->length += row_at(rows, row)->length;
}
