// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_ROW_H
#define GATEWAY_SEARCH_ROW_H

/* The inside of the rows, and the view that one search has of them. */

#include "gateway/search/bits.h"
#include "gateway/search/dictionary.h"
#include "gateway/search/rows.h"
#include "gateway/search/vector.h"

static constexpr uint32_t NO_ROW = UINT32_MAX;

struct row {
    uint8_t *key;
    size_t key_size;
    struct document_stamp stamp;
    uint64_t removed_at; /* The views up to this number may see a removed row. */
    uint32_t length;     /* the words of its texts */
    uint32_t next;       /* among the removed rows, or the free ones */
};

/*
 * The values of one field of one row. NUMERIC has doubles, and GEO the scores of its points. TAG
 * and TEXT have numbers of words: first that of the value for sorting and grouping, or 0, and then
 * the tags or words in their order. A 0 separates the texts of a JSON array.
 */
struct cell {
    uint32_t size; /* in bytes */
    bool is_present;
    bool is_plain; /* The document has one string or number here, and no array or boolean. */
    union {
        uint64_t few; /* for values that fit here */
        void *many;
    };
};

enum { COLUMN_CELLS, COLUMN_HIGH, COLUMN_LOW, FIELD_COLUMNS };

struct field_columns {
    struct column columns[FIELD_COLUMNS];
    double *axis;
};

struct view {
    struct view *older, *newer;
    uint64_t number;
    struct bits rows;
    uint64_t length; /* of all its rows */
};

struct rows {
    struct memory *memory;
    const struct schema *schema;
    struct dictionary dictionary;
    struct column headers;
    struct buffer live; /* a bit for each row */
    size_t live_n;
    uint64_t live_length;
    uint32_t end, first_free, first_removed, last_removed;
    struct view *oldest, *newest;
    uint64_t views_n; /* ever opened */
    struct field_columns fields[];
};

static inline struct row *row_at(const struct rows *rows, uint32_t row)
{
    return column_at(&rows->headers, row);
}

static inline struct bytes row_key(const struct rows *rows, uint32_t row)
{
    return (struct bytes){row_at(rows, row)->key, row_at(rows, row)->key_size};
}

static inline struct cell *cell_at(const struct rows *rows, uint32_t field, uint32_t row)
{
    return column_at(&rows->fields[field].columns[COLUMN_CELLS], row);
}

static inline const void *cell_values(const struct cell *c)
{
    return c->size <= sizeof(c->few) ? &c->few : c->many;
}

/* Fills the empty cells of a new row. If the document is unfit, it fails the job and says why. */
const char *cells_fill(struct job *job, struct rows *rows, uint32_t row, const struct document *d);
/* Releases all of them, even if the job has failed. */
void words_release(struct job *job, struct rows *rows, const uint32_t *ids, size_t n);

/* The view must not move, and has to be closed even if the job fails. */
void view_open(struct job *job, struct rows *rows, struct view *view);
void view_close(struct rows *rows, struct view *view, struct work *work);
/* Replaces a row in this view alone. Without a document, or with an unfit one, it removes it. */
void view_replace(struct job *job, struct rows *rows, struct view *view, uint32_t row,
                  const struct document *d);

#endif
