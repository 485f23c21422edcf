// SPDX-License-Identifier: Apache-2.0
/* The values of records, which come from rows where they can, and else from fetched documents. */
#include "gateway/json/text.h"
#include "gateway/search/run.h"

/* Returns false if only the document has the value. */
static bool value_from_row(const struct run *r, uint32_t row, const struct property *p,
                           struct value *ret)
{
    const struct cell *cell = cell_at(r->rows, p->field->index, row);

    *ret = (struct value){};
    if (cell->size == 0 || p->field->type == FIELD_GEO || (p->is_loaded && !cell->is_plain)) {
        return !cell->is_present;
    }
    if (p->field->type == FIELD_NUMERIC) {
        *ret = value_of_number(*(const double *)cell_values(cell));
        ret->is_stored = true;
        return true;
    }
    const uint32_t id = *(const uint32_t *)cell_values(cell);

    *ret = value_of_text(word_text(dictionary_word(&r->rows->dictionary, id)));
    return id != 0;
}

struct value record_value(const struct run *r, const struct record *record,
                          const struct property *p)
{
    struct value v;

    if (p->source == SOURCE_COMPUTED) {
        return record->computed[p->slot];
    }
    if (p->source == SOURCE_KEY) {
        return value_of_text(row_key(r->rows, record->row));
    }
    if (p->source == SOURCE_SCORE) {
        return value_of_number(r->round.scores[record->row]);
    }
    return p->source == SOURCE_FIELD && value_from_row(r, record->row, p, &v)
               ? v
               : record->loaded[p->slot];
}

static int compare_by(struct run *r, struct sort_key key, const struct record *a,
                      const struct record *b)
{
    const struct value x = record_value(r, a, key.property), y = record_value(r, b, key.property);
    const bool is_reversed = key.is_descending || !value_exists(&x) || !value_exists(&y);

    job_spend(&r->round.job, 20);
    return is_reversed ? value_compare(&r->round.job, &y, &x)
                       : value_compare(&r->round.job, &x, &y);
}

int records_compare(struct run *r, sort_key_array order, const struct record *a,
                    const struct record *b)
{
    const struct step *grouping = r->round.grouping;
    int outcome = 0;

    for (size_t i = 0; i < order.n && outcome == 0; i++) {
        outcome = compare_by(r, order.items[i], a, b);
    }
    for (size_t i = 0; grouping != nullptr && i < grouping->keys_n && outcome == 0; i++) {
        outcome = compare_by(r, (struct sort_key){grouping->outputs.items[i], false}, a, b);
    }
    if (grouping == nullptr && outcome == 0) {
        return bytes_compare(row_key(r->rows, a->row), row_key(r->rows, b->row));
    }
    return outcome;
}

static struct value value_of_json(struct job *job, struct bytes json)
{
    const enum json_type type = json_type_of(json);

    if (type == JSON_NUMBER) {
        return (struct value){VALUE_NUMBER, true, json_to_double(json), .text = json};
    }
    if (type == JSON_BOOLEAN) {
        return value_of_number(word_is(json, "true"));
    }
    if (type == JSON_NULL) {
        return NULL_VALUE;
    }
    return value_of_text(type == JSON_STRING ? json_characters(job, json) : json);
}

static struct value distance_of(struct job *job, const struct document *d,
                                const struct vector_clause *clause)
{
    const struct field *f = clause->field;
    const bool is_json = f->path != nullptr;
    const span_array matches = document_find(job, d, f->identifier, f->path);
    const double *x = vector_read(job, f, is_json ? json_flatten(job, matches) : matches, is_json);
    const double distance = x == nullptr ? 0 : vector_distance(f, x, clause->vector);

    return x != nullptr && distance <= clause->radius ? value_of_number(distance)
                                                      : (struct value){};
}

/* The value may refer to the document, and to the job's memory. */
static struct value value_from_document(struct job *job, const struct search_request *q,
                                        const struct document *d, const struct property *p)
{
    if (p->source == SOURCE_DISTANCE && p->clause->distance == p) {
        return distance_of(job, d, p->clause);
    }
    if (p->source == SOURCE_ALL_FIELDS) {
        value_array pairs = {};

        for (size_t i = 0; i < d->fields_n && job_spend(job, 60); i++) {
            if (names_get(q->names, d->fields[i].name) == nullptr ||
                word_is(d->fields[i].name, "$")) {
                ARRAY_ADD(job, &pairs, value_of_text(d->fields[i].name));
                ARRAY_ADD(job, &pairs, value_of_text(d->fields[i].value));
            }
        }
        return value_of_list(pairs);
    }
    const struct json_path *path = p->field != nullptr ? p->field->path : p->path;
    const span_array matches = document_find(job, d, p->identifier, path);

    if (matches.n == 0) {
        return (struct value){};
    }
    if (path != nullptr && p->is_loaded && q->query.dialect > 2) {
        const struct bytes parts[] = {word_of("["), job_join(job, matches.items, matches.n, ","),
                                      word_of("]")};

        return value_of_text(job_join(job, parts, 3, ""));
    }
    struct value v =
        path != nullptr ? value_of_json(job, *matches.items) : value_of_text(*matches.items);

    if (p->field != nullptr && p->field->type == FIELD_NUMERIC && value_to_number(&v, &v.number)) {
        v.kind = VALUE_NUMBER;
    }
    return v;
}

/* Keeps all that any step will want of a document, so that it can be freed and is fetched once. */
static void take_document(struct run *r, uint32_t row, const struct document *d)
{
    const struct search_request *q = r->request;
    struct value *values = names_get(r->fetched, row_key(r->rows, row));
    struct job scratch = {.memory = r->lasting.memory, .work = r->lasting.work};

    if (d == nullptr || memcmp(&d->stamp, &row_at(r->rows, row)->stamp, sizeof(d->stamp)) != 0) {
        view_replace(&r->lasting, r->rows, &r->view, row, d);
        r->round.is_outdated = true;
    }
    for (size_t i = 0; d != nullptr && i < q->inputs.n && job_spend(&r->lasting, 100); i++) {
        const struct property *p = q->inputs.items[i];

        if (p->source >= SOURCE_FIELD && p->slot == i) {
            const struct value v = value_from_document(&scratch, q, d, p);

            values[i] = value_copy(&r->lasting, &v);
        }
    }
    job_clear(&scratch);
    r->lasting.has_failed = r->lasting.has_failed || scratch.has_failed;
}

static void fetch_rows(struct run *r, row_array rows)
{
    const struct search_request *q = r->request;
    const size_t batch = lesser(rows.n, SEARCH_FETCH_MAX);
    const span_array fields =
        q->loads_all || q->query.schema->is_json ? (span_array){} : q->hash_fields;
    struct bytes *keys = job_take(&r->round.job, batch, sizeof(*keys));
    struct document **documents = job_take(&r->round.job, batch, sizeof(struct document *));

    for (size_t first = 0;
         keys != nullptr && documents != nullptr && first < rows.n && !r->lasting.has_failed;
         first += batch) {
        const size_t n = lesser(batch, rows.n - first);

        for (size_t i = 0; i < n; i++) {
            keys[i] = row_key(r->rows, rows.items[first + i]);
        }
        r->lasting.has_failed =
            !r->host->fetch(r->host->context, keys, n, fields.items, fields.n, documents);
        for (size_t i = 0; i < n; i++) {
            if (!r->lasting.has_failed) {
                take_document(r, rows.items[first + i], documents[i]);
            }
            document_free(documents[i]);
        }
    }
}

/* Returns where the row's values will be, and adds it to `wanted` unless it has been fetched. */
static const struct value *want_row(struct run *r, uint32_t row, row_array *wanted)
{
    const struct bytes key = row_key(r->rows, row);
    struct value *values = names_get(r->fetched, key);

    if (values == nullptr) {
        values = job_take(&r->lasting, r->request->inputs.n, sizeof(*values));
        names_put(&r->lasting, &r->fetched, key, values);
        ARRAY_ADD(&r->round.job, wanted, row);
    }
    job_spend(&r->round.job, 300 + key.n);
    return values;
}

bool records_load(struct run *r, record_array records, property_array properties)
{
    struct job *job = &r->round.job;
    row_array wanted = {};
    struct value unused;

    for (size_t k = 0; k < properties.n; k++) {
        const struct property *p = properties.items[k];

        for (size_t i = 0; p->source >= SOURCE_FIELD && i < records.n && job_spend(job, 10); i++) {
            struct record *record = &records.items[i];

            if (record->loaded == nullptr &&
                (p->source != SOURCE_FIELD || !value_from_row(r, record->row, p, &unused))) {
                record->loaded = want_row(r, record->row, &wanted);
            }
        }
    }
    for (size_t i = 0; wanted.n > 0 && i < r->round.margin_rows.n && !job->has_failed; i++) {
        want_row(r, r->round.margin_rows.items[i], &wanted);
    }
    if (wanted.n > 0 && !job->has_failed) {
        fetch_rows(r, wanted);
    }
    job->has_failed = job->has_failed || r->lasting.has_failed || r->round.is_outdated;
    return !job->has_failed;
}
