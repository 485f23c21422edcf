// SPDX-License-Identifier: Apache-2.0
/* The records of a finished search, and their replies in both protocols. */
#include "gateway/search/run.h"

enum { SLICE = 64 * 1024 };

struct entry {
    struct bytes key;
    double score;
    struct value pairs; /* a list of names and values */
    size_t size;        /* about that of its reply */
};

struct search_result {
    struct job job;
    bool has_keys, has_scores, has_content;
    size_t total, replied, n;
    struct entry *entries;
};

static void collect_pairs(struct run *r, const struct record *record, value_array *pairs)
{
    struct job *job = &r->round.job;

    pairs->n = 0;
    for (size_t k = 0; k < r->request->shown.n && job_spend(job, 20); k++) {
        const struct property *p = r->request->shown.items[k];
        const struct value v = record_value(r, record, p);

        if (p->source == SOURCE_ALL_FIELDS) {
            for (size_t i = 0; i < v.n && job_spend(job, 5); i++) {
                ARRAY_ADD(job, pairs, v.items[i]);
            }
        } else if (v.kind != VALUE_ABSENT) {
            ARRAY_ADD(job, pairs, value_of_text(p->name));
            ARRAY_ADD(job, pairs, v);
        }
    }
}

struct search_result *result_new(struct run *r, struct memory *memory)
{
    const struct search_request *q = r->request;
    struct search_result *result = memory_take(memory, sizeof(*result));
    value_array pairs = {};

    if (result == nullptr) {
        return nullptr;
    }
    *result = (struct search_result){
        .job = {.memory = memory, .work = r->host->work},
        .has_keys = !q->is_aggregation,
        .has_scores = !q->is_aggregation && q->shows_scores,
        .has_content = q->has_content,
        .total = r->round.total,
        .n = r->round.records.n,
    };
    struct job *job = &result->job;

    result->entries = job_take(job, result->n, sizeof(struct entry));
    for (size_t i = 0; i < result->n && job_spend(job, 50) && !r->round.job.has_failed; i++) {
        const struct record *record = &r->round.records.items[i];
        struct entry *entry = &result->entries[i];
        const size_t taken = job->taken;

        collect_pairs(r, record, &pairs);
        entry->pairs = value_of_list(pairs);
        entry->pairs = value_copy(job, &entry->pairs);
        entry->key = result->has_keys ? job_copy(job, row_key(r->rows, record->row)) : entry->key;
        entry->score = result->has_scores ? r->round.scores[record->row] : 0;
        entry->size = job->taken - taken;
    }
    job->work = nullptr;
    if (job->has_failed || r->round.job.has_failed) {
        search_result_free(result);
        return nullptr;
    }
    return result;
}

void search_result_free(struct search_result *result)
{
    if (result != nullptr) {
        job_clear(&result->job);
        memory_give(result->job.memory, result, sizeof(*result));
    }
}

static void reply_value(const struct value *v, struct work *work, struct reply *r)
{
    uint8_t digits[NUMBER_DOUBLE_MAX];

    if (v->kind == VALUE_LIST) {
        reply_array(r, v->n);
        for (size_t i = 0; i < v->n && !work->has_stopped; i++) {
            reply_value(&v->items[i], work, r);
        }
    } else if (value_exists(v)) {
        const struct bytes text = value_spelling(v, digits);

        reply_bulk_begin(r, text.n);
        for (size_t at = 0; at < text.n && work_spend(work, lesser(text.n - at, SLICE) / 2);
             at += SLICE) {
            buffer_append(&r->buffer, (struct bytes){text.p + at, lesser(text.n - at, SLICE)});
        }
        reply_bulk_end(r);
    } else {
        reply_null(r);
    }
    work_spend(work, v->kind == VALUE_NUMBER ? 300 : 30);
}

/* RESP3 names the parts that RESP2 only lists. */
static void reply_label(struct reply *r, const char *name)
{
    if (r->resp3) {
        reply_status(r, name);
    }
}

static void reply_entry(const struct search_result *result, const struct entry *entry,
                        struct work *work, struct reply *r)
{
    if (r->resp3) {
        reply_map(r, 1U + result->has_keys + result->has_scores + result->has_content);
    }
    if (result->has_keys) {
        reply_label(r, "id");
        reply_bulk(r, entry->key);
    }
    if (result->has_scores) {
        reply_label(r, "score");
        reply_double(r, entry->score);
    }
    if (result->has_content) {
        reply_label(r, "extra_attributes");
        reply_map(r, entry->pairs.n / 2);
        for (size_t i = 0; i < entry->pairs.n && !work->has_stopped; i++) {
            reply_value(&entry->pairs.items[i], work, r);
        }
    }
    if (r->resp3) {
        reply_status(r, "values");
        reply_array(r, 0);
    }
}

size_t search_result_reply(struct search_result *result, size_t n, struct work *work,
                           struct reply *r)
{
    const struct entry *entries = result->entries + result->replied;
    size_t size = 0;

    n = lesser(n, result->n - result->replied);
    for (size_t i = 0; i < n && work_spend(work, 4); i++) {
        size += entries[i].size + (r->resp3 ? 64 : 16);
    }
    /* Growing a large buffer later would copy it without a pause. */
    if (size > SLICE && size > r->buffer.size - lesser(r->buffer.end, r->buffer.size)) {
        buffer_resize(&r->buffer, buffer_length(&r->buffer) + size);
    }
    if (r->resp3) {
        reply_map(r, 5);
        reply_status(r, "attributes");
        reply_array(r, 0);
        reply_status(r, "format");
        reply_status(r, "STRING");
        reply_status(r, "results");
        reply_array(r, n);
    } else {
        reply_array(r, 1 + n * (0U + result->has_keys + result->has_scores + result->has_content));
        reply_integer(r, (int64_t)result->total);
    }
    for (size_t i = 0; i < n && work_spend(work, 100); i++) {
        reply_entry(result, &entries[i], work, r);
    }
    if (r->resp3) {
        reply_status(r, "total_results");
        reply_integer(r, (int64_t)result->total);
        reply_status(r, "warning");
        reply_array(r, 0);
    }
    result->replied += n;
    return result->n - result->replied;
}
