// SPDX-License-Identifier: Apache-2.0
/* Turns the fields of a document into the cells of its row. */
#include "gateway/json/text.h"
#include "gateway/resp/number.h"
#include "gateway/search/row.h"

enum { WORD_STEPS = 100, RELEASE_STEPS = 20 };

struct filling {
    struct job *job;
    struct rows *rows;
    uint32_t row;
    const char *why;
    uint8_t *word; /* TEXT_WORD_CAPACITY bytes */
    ARRAY(uint32_t) ids;
    ARRAY(double) numbers;
};

static void reject(struct filling *f, const char *why)
{
    if (job_stop(f->job)) {
        f->why = why;
    }
}

/* Makes space for the number first, so that no counted reference gets lost. */
static void add_word(struct filling *f, struct bytes word)
{
    ARRAY_ADD(f->job, &f->ids, 0);
    if (job_spend(f->job, WORD_STEPS + 4 * word.n)) {
        f->ids.items[f->ids.n - 1] = dictionary_add(&f->rows->dictionary, word);
        f->job->has_failed = f->ids.items[f->ids.n - 1] == 0;
    }
}

void words_release(struct job *job, struct rows *rows, const uint32_t *ids, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        dictionary_release(&rows->dictionary, ids[i]);
        job_spend(job, RELEASE_STEPS);
    }
}

static void add_tags(struct filling *f, const struct field *field, struct bytes rest)
{
    const unsigned how = (field->flags & FIELD_CASE_SENSITIVE) != 0 ? 0 : TEXT_FOLD;

    while (rest.p != nullptr && !f->job->has_failed) {
        const struct bytes tag = text_split(f->job, &rest, field->separator);
        const char *blanks = field->separator.n == 0 ? "" : " \t\n\v\f\r";

        add_word(f, text_convert(text_trim(tag, word_of(blanks)), how, f->word));
    }
}

static void add_text(struct filling *f, struct bytes text)
{
    struct bytes word;

    if (text.n == 0) {
        add_word(f, text);
    }
    for (size_t at = 0; text_next_word(f->job, text, &at, &word);) {
        word = text_convert(word, TEXT_FOLD | TEXT_UNESCAPE, f->word);
        if (names_get(f->rows->schema->stop_words, word) == nullptr) {
            add_word(f, word);
            row_at(f->rows, f->row)->length++;
        }
    }
}

/* Keeps a tag or a sortable text for sorting and grouping, unless it is long. */
static void add_sort_value(struct filling *f, const struct field *field, struct bytes text)
{
    if (field->type == FIELD_TAG || (field->flags & FIELD_SORTABLE) != 0) {
        text = text_convert(text, field_is_normalized(field) ? TEXT_FOLD : 0, f->word);
        if (text.n <= TEXT_WORD_MAX) {
            add_word(f, text);
            return;
        }
    }
    ARRAY_ADD(f->job, &f->ids, 0);
}

static void add_value(struct filling *f, const struct field *field, struct bytes value)
{
    const bool is_json = f->rows->schema->is_json;
    const enum json_type type = is_json ? json_type_of(value) : JSON_STRING;
    struct point point;
    double number;

    if (is_json && type != (field->type == FIELD_NUMERIC ? JSON_NUMBER : JSON_STRING) &&
        !(type == JSON_BOOLEAN && field->type == FIELD_TAG)) {
        reject(f, "a JSON value does not have the type of its field");
        return;
    }
    value = is_json && type == JSON_STRING ? json_characters(f->job, value) : value;
    if (field_has_words(field) && f->ids.n == 0) {
        add_sort_value(f, field, value);
    } else if (field->type == FIELD_TEXT) {
        ARRAY_ADD(f->job, &f->ids, 0);
    }
    if (field->type == FIELD_TAG) {
        add_tags(f, field, value);
    } else if (field->type == FIELD_TEXT) {
        add_text(f, value);
    } else if (field->type == FIELD_NUMERIC && number_to_double(value, &number)) {
        ARRAY_ADD(f->job, &f->numbers, number);
    } else if (field->type == FIELD_GEO && point_from_text(f->job, value, &point)) {
        ARRAY_ADD(f->job, &f->numbers, point_to_score(point));
    } else {
        reject(f, "a NUMERIC field is no number, or a GEO field is no longitude and latitude");
    }
}

static void fill_cell(struct filling *f, const struct field *field, span_array values)
{
    struct cell *cell = cell_at(f->rows, field->index, f->row);
    void *to = &cell->few;

    f->ids.n = f->numbers.n = 0;
    for (size_t i = 0; i < values.n && job_spend(f->job, WORD_STEPS); i++) {
        add_value(f, field, values.items[i]);
    }
    const struct bytes made =
        field_has_words(field)
            ? (struct bytes){(void *)f->ids.items, f->ids.n * sizeof(uint32_t)}
            : (struct bytes){(void *)f->numbers.items, f->numbers.n * sizeof(double)};

    if (made.n > UINT32_MAX) {
        reject(f, "a field has too many values");
    } else if (made.n > sizeof(cell->few) && !f->job->has_failed) {
        to = cell->many = memory_take(f->rows->memory, made.n);
    }
    if (to == nullptr || f->job->has_failed) {
        job_stop(f->job);
        words_release(f->job, f->rows, f->ids.items, f->ids.n);
        return;
    }
    cell->size = (uint32_t)made.n;
    job_move(f->job, to, made);
}

static void fill_vector(struct filling *f, const struct field *field, span_array values)
{
    struct field_columns *c = &f->rows->fields[field->index];
    struct vector_summary *summary = column_at(&c->columns[COLUMN_HIGH], f->row);

    *summary = (struct vector_summary){.length = -1};
    if (values.n == 0) {
        return;
    }
    const double *x = vector_read(f->job, field, values, f->rows->schema->is_json);
    int16_t *codes = job_take(f->job, vector_codes_n(field), sizeof(*codes));

    if (x == nullptr || codes == nullptr) {
        reject(f, "a VECTOR does not have DIM finite numbers of its TYPE");
        return;
    }
    const double length = c->axis == nullptr ? vector_length(field, x) : 0;

    if (length > 0) {
        c->axis = memory_take(f->rows->memory, field->dimensions * sizeof(*c->axis));
        f->job->has_failed = c->axis == nullptr;
        for (size_t i = 0; c->axis != nullptr && i < field->dimensions; i++) {
            c->axis[i] = x[i] / length;
        }
    }
    *summary = vector_encode(field, x, c->axis, codes);
    vector_split(field, codes, summary, (int8_t *)(summary + 1),
                 column_at(&c->columns[COLUMN_LOW], f->row));
}

const char *cells_fill(struct job *job, struct rows *rows, uint32_t row, const struct document *d)
{
    uint8_t word[TEXT_WORD_CAPACITY];
    struct filling f = {.job = job, .rows = rows, .row = row, .word = word};

    for (uint32_t i = 0; i < rows->schema->fields.n && job_spend(job, WORD_STEPS); i++) {
        const struct field *field = rows->schema->fields.items[i];
        const span_array matches = document_find(job, d, field->identifier, field->path);
        struct cell *cell = cell_at(rows, i, row);
        span_array values = matches;

        cell->is_present = cell->is_plain = matches.n > 0;
        if (field->path != nullptr && matches.n > 0) {
            const enum json_type type = json_type_of(matches.items[0]);

            cell->is_plain = type == JSON_STRING || type == JSON_NUMBER;
            values = json_flatten(job, matches);
        }
        if (field->type == FIELD_VECTOR) {
            fill_vector(&f, field, values);
        } else {
            fill_cell(&f, field, values);
        }
    }
    return f.why;
}
