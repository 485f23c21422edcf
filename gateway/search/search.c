// SPDX-License-Identifier: Apache-2.0
/* Runs the rounds of a search, and the steps of each round. */
#include "gateway/search/run.h"

enum { FIRST_MARGIN = 8 };

struct arrangement {
    struct run *run;
    sort_key_array order;
};

static int compare_records(void *context, const void *a, const void *b)
{
    const struct arrangement *arrangement = context;

    return records_compare(arrangement->run, arrangement->order, a, b);
}

/* A changed row can move a page in either direction, so the margin lies on both of its sides. */
static void arrange(struct run *r, const struct step *step, bool is_ordered)
{
    record_array *records = &r->round.records;
    const size_t first = lesser(step->offset, records->n);
    const size_t end = first + lesser(step->limit, records->n - first);
    const size_t margin_end = lesser(end + r->margin, records->n);

    if (first < end && (step->order.n > 0 || !is_ordered)) {
        job_sort(&r->round.job, records->items, records->n, margin_end,
                 (struct ordering){sizeof(struct record), compare_records,
                                   &(struct arrangement){r, step->order}});
    }
    for (size_t i = first - lesser(first, r->margin);
         r->round.grouping == nullptr && i < margin_end && job_spend(&r->round.job, 2); i++) {
        if (i < first || i >= end) {
            ARRAY_ADD(&r->round.job, &r->round.margin_rows, records->items[i].row);
        }
    }
    *records =
        (record_array){.items = first < end ? records->items + first : nullptr, .n = end - first};
}

static struct value evaluate(struct run *r, const struct step *step, const struct record *record,
                             struct value *stack)
{
    size_t n = 0;

    for (size_t i = 0; i < step->expression.n && job_spend(&r->round.job, 30); i++, n++) {
        const struct instruction *next = &step->expression.items[i];

        if (next->function != nullptr) {
            n -= next->n;
            stack[n] = function_apply(&r->round.job, next->function, &stack[n], next->n);
        } else {
            stack[n] = next->property != nullptr ? record_value(r, record, next->property)
                                                 : next->constant;
        }
    }
    return value_exists(stack) ? *stack : NULL_VALUE;
}

/* APPLY, or FILTER. */
static void evaluate_all(struct run *r, const struct step *step)
{
    struct job *job = &r->round.job;
    record_array *records = &r->round.records;
    struct value *stack = job_take(job, step->expression.n, sizeof(*stack));
    size_t kept = 0;

    for (size_t i = 0; stack != nullptr && i < records->n && !job->has_failed; i++) {
        struct record record = records->items[i];
        const struct value v = evaluate(r, step, &record, stack);

        if (step->kind == STEP_APPLY && record.computed == nullptr) {
            record.computed = job_take(job, r->request->computed_n, sizeof(v));
            job_spend(job, 8 * r->request->computed_n);
        }
        if (step->kind == STEP_APPLY && record.computed != nullptr) {
            record.computed[step->outputs.items[0]->slot] = v;
        }
        if (step->kind == STEP_APPLY || value_is_true(&v)) {
            records->items[kept++] = record;
        }
    }
    records->n = kept;
}

/* Counts the matches, and drops those that are too far to be returned, so they are not fetched. */
static void count_and_prune(struct run *r, struct bits set)
{
    const struct vector_clause *knn = r->request->query.knn, *clause = knn;
    const struct step *step = r->request->steps.items[1];
    const struct sort_key *key = step->order.items;
    uint64_t count = knn != nullptr ? knn->count : UINT64_MAX;

    r->round.total = bits_count(set);
    if (step->order.n > 0 && key->property->clause != nullptr && !key->is_descending &&
        (knn == nullptr || key->property->clause == knn)) {
        clause = key->property->clause;
        count = lesser(count, step->offset + step->limit);
    }
    if (knn != nullptr || (clause != nullptr && count > 0 && count < r->round.total)) {
        const size_t vectors_n = keep_nearest(r, clause, set, greater(count, 1));

        r->round.total = knn != nullptr ? lesser(vectors_n, knn->count) : r->round.total;
    }
}

static void make_records(struct run *r, struct bits set)
{
    const struct step *step = r->request->steps.items[1];
    record_array *records = &r->round.records;

    if (step->limit == 0) { /* Only the count is wanted. */
        return;
    }
    records->items = job_take(&r->round.job, bits_count(set), sizeof(struct record));
    for (uint32_t row = 0; bits_next(set, &row) && job_spend(&r->round.job, 5); row++) {
        records->items[records->n++].row = row;
    }
}

static void run_round(struct run *r)
{
    const struct search_request *q = r->request;
    const struct bits set = match_query(r);
    struct round *round = &r->round;
    bool is_ordered = false;

    count_and_prune(r, set);
    make_records(r, set);
    for (size_t i = q->query.knn != nullptr ? 0 : 1; i < q->steps.n; i++) {
        const struct step *step = q->steps.items[i];

        if (i + 1 == q->steps.n && lesser(round->records.n - lesser(round->records.n, step->offset),
                                          step->limit) > r->host->limits->results) {
            JOB_REFUSE(
                &round->job,
                "this has over %u results, which is the gateway's --search-results; use LIMIT",
                r->host->limits->results);
        }
        if (!job_spend(&round->job, 100) || !records_load(r, round->records, step->inputs)) {
            return;
        }
        if (step->kind == STEP_ARRANGE) {
            arrange(r, step, is_ordered);
        } else if (step->kind == STEP_GROUP) {
            records_group(r, step);
        } else {
            evaluate_all(r, step);
        }
        is_ordered = step->kind == STEP_ARRANGE || (is_ordered && step->kind != STEP_GROUP);
        if (step->kind == STEP_GROUP || step->kind == STEP_FILTER) {
            round->total = round->records.n;
        }
    }
    records_load(r, round->records, q->shown);
}

static void report_keys(struct run *r)
{
    struct round *round = &r->round;
    const size_t n = round->grouping == nullptr ? round->records.n : round->revealed.n;

    for (size_t i = 0; i < n && job_spend(&round->job, 100); i++) {
        const uint32_t row =
            round->grouping == nullptr ? round->records.items[i].row : round->revealed.items[i];

        r->host->reveals(r->host->context, row_key(r->rows, row));
    }
}

struct search_result *search_run(const struct search_host *host, struct rows *rows,
                                 const struct search_request *q, struct memory *memory,
                                 struct reply *error)
{
    const struct job job = {.memory = host->memory, .work = host->work, .error = error};
    struct run r = {
        .host = host, .request = q, .rows = rows, .lasting = job, .round.is_outdated = true};

    view_open(&r.lasting, rows, &r.view);
    for (; r.round.is_outdated && !r.lasting.has_failed;
         r.margin = greater(2 * r.margin, FIRST_MARGIN)) {
        job_clear(&r.round.job);
        r.round = (struct round){.job = job};
        run_round(&r);
    }
    r.round.job.has_failed = r.round.job.has_failed || r.lasting.has_failed;
    report_keys(&r);
    struct search_result *result = r.round.job.has_failed ? nullptr : result_new(&r, memory);

    view_close(rows, &r.view, host->work);
    job_clear(&r.round.job);
    job_clear(&r.lasting);
    if (host->work->has_stopped) {
        search_result_free(result);
        return nullptr;
    }
    return result;
}
