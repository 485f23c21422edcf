// SPDX-License-Identifier: Apache-2.0
/*
 * Selects rows by bounds on their distances. The high bytes of the codes decide most rows, and the
 * low bytes most of the rest. Only a document has the exact vector.
 *
 * With the notation of vector.h, the product of a row x and the query y is
 *
 *     along_x * along_y + scale_x * scale_y * (c + d) . (e + f)
 *
 * where c and e are the codes, and d and f their rounding errors, each of length h = sqrt(n) / 2 at
 * most. By the Cauchy-Schwarz inequality, c . e differs from the last factor by at most
 * h * (|c| + |e| + h). Leaving out the low bytes l of c adds at most |l| * |e|.
 */
#include "common/binary_heap.h"
#include "common/check.h"
#include "gateway/search/run.h"

#include <math.h>

enum { BATCH_ROWS = 128, ROWS_AHEAD = 4 /* for prefetching */ };

struct candidate {
    uint32_t row;
    double lower;
};

struct scan {
    struct job *job;
    const struct field_columns *field;
    codes_product *product;
    struct vector_summary query;
    int16_t *codes;
    size_t codes_n;
    bool is_l2;
    double h;
    /* Relative to the largest term, a sum of n doubles is off by less than n * 2^-53. This is 16
     * times as much, for the few such sums in the bounds and in the exact distance. */
    double rounding;

    double limit;         /* Rows beyond this distance are out. */
    size_t count;         /* 0 for a range */
    ARRAY(double) uppers; /* a heap of the `count` least upper bounds, with the greatest first */
    ARRAY(struct candidate) candidates;
    size_t vectors_n;
};

struct bounds {
    double lower, upper;
};

static ALWAYS_INLINE struct bounds bounds_of(const struct scan *s, const struct vector_summary *x,
                                             int64_t codes, double codes_error)
{
    const struct vector_summary *y = &s->query;
    const double unit = x->scale * y->scale, product = x->along * y->along + unit * (double)codes;
    double middle = 1 - product, error = unit * codes_error;

    if (s->is_l2) {
        const double squares = x->length * x->length + y->length * y->length;

        middle = squares - 2 * product;
        error = 2 * (error + s->rounding * squares);
    } else {
        error += s->rounding * (1 + x->length * y->length);
    }
    return (struct bounds){middle - error, middle + error};
}

static bool is_farther(void *owner, size_t i, size_t k)
{
    return ((double *)owner)[i] > ((double *)owner)[k];
}

static void swap_uppers(void *owner, size_t i, size_t k)
{
    double *uppers = owner;
    const double upper = uppers[i];

    uppers[i] = uppers[k];
    uppers[k] = upper;
}

static const struct heap_order farthest_first = {is_farther, swap_uppers};

static void add_upper(struct scan *s, double upper)
{
    if (s->uppers.n == s->count) {
        s->uppers.items[0] = upper;
        binary_heap_down(farthest_first, s->uppers.items, 0, s->count);
    } else {
        ARRAY_ADD(s->job, &s->uppers, upper);
        if (!s->job->has_failed) {
            binary_heap_up(farthest_first, s->uppers.items, s->uppers.n - 1);
        }
    }
    s->limit = s->uppers.n == s->count ? s->uppers.items[0] : s->limit;
}

/* Returns whether the row may be within the limit. If that is in doubt, it becomes a candidate. */
static ALWAYS_INLINE bool scan_row(struct scan *s, uint32_t row, const struct vector_summary *x,
                                   const void *next)
{
    const double query_length = (double)s->query.codes_length;
    const double error = s->h * ((double)x->codes_length + query_length + s->h);
    const int64_t high = 256 * s->product((const int8_t *)(x + 1), s->codes, s->codes_n, next);
    struct bounds b = bounds_of(s, x, high, error + (double)x->low_length * query_length);

    if (b.lower > s->limit || (s->count == 0 && b.upper <= s->limit)) {
        return b.lower <= s->limit;
    }
    const int8_t *low = column_at(&s->field->columns[COLUMN_LOW], row);

    b = bounds_of(s, x, high + s->product(low, s->codes, s->codes_n, low), error);
    if (b.lower <= s->limit && (s->count > 0 || b.upper > s->limit)) {
        ARRAY_ADD(s->job, &s->candidates, (struct candidate){row, b.lower});
    }
    if (s->count > 0 && b.upper <= s->limit) {
        add_upper(s, b.upper);
    }
    job_spend(s->job, 100 + s->codes_n / 8);
    return b.lower <= s->limit;
}

/* Finding the addresses first keeps the loop over the codes short. Returns the next row. */
static NOINLINE uint32_t scan_batch(struct scan *s, struct bits set, uint32_t row,
                                    bool needs_vector)
{
    const struct column high = s->field->columns[COLUMN_HIGH];
    const struct vector_summary *summaries[BATCH_ROWS];
    uint32_t rows[BATCH_ROWS];
    size_t n = 0;

    for (; n < BATCH_ROWS && bits_next(set, &row); n++) {
        summaries[n] = column_at(&high, row);
        rows[n] = row++;
    }
    for (size_t i = 0; i < n; i++) {
        const struct vector_summary *x = summaries[i],
                                    *next = summaries[lesser(i + ROWS_AHEAD, n - 1)];

        __builtin_prefetch(next);
        s->vectors_n += x->length >= 0;
        if (x->length < 0 ? needs_vector : !scan_row(s, rows[i], x, next + 1) && s->count == 0) {
            bits_put(set, rows[i], false);
        }
    }
    job_spend(s->job, n * (20 + s->codes_n / 16));
    return row;
}

/* A range removes the rows that are out, and a KNN those without a vector. */
static struct scan scan_rows(struct run *r, const struct vector_clause *clause, struct bits set,
                             size_t count)
{
    const struct field *f = clause->field;
    struct scan s = {
        .job = &r->round.job,
        .field = &r->rows->fields[f->index],
        .product = codes_product_fastest(),
        .codes = job_take(&r->round.job, vector_codes_n(f), sizeof(int16_t)),
        .codes_n = vector_codes_n(f),
        .is_l2 = f->metric == METRIC_L2,
        .h = sqrt((double)f->dimensions) * 0.5001,
        .rounding = (double)(f->dimensions + 16) * 0x1p-49,
        .limit = clause->radius,
        .count = count,
    };

    if (s.codes == nullptr) {
        return s;
    }
    s.query = vector_encode(f, clause->vector, s.field->axis, s.codes);
    for (uint32_t row = 0; bits_next(set, &row) && !s.job->has_failed;) {
        row = scan_batch(&s, set, row, count == 0 || clause == r->request->query.knn);
    }
    return s;
}

void keep_in_range(struct run *r, const struct vector_clause *clause, struct bits set)
{
    const struct scan s = scan_rows(r, clause, set, 0);
    struct property *distance = clause->distance;
    record_array records = {};

    for (size_t i = 0; i < s.candidates.n && job_spend(s.job, 10); i++) {
        ARRAY_ADD(s.job, &records, (struct record){.row = s.candidates.items[i].row});
    }
    records_load(r, records, (property_array){&distance, 1, 1});
    for (size_t i = 0; i < records.n && job_spend(s.job, 10); i++) {
        bits_put(set, records.items[i].row, value_exists(&records.items[i].loaded[distance->slot]));
    }
}

size_t keep_nearest(struct run *r, const struct vector_clause *clause, struct bits set,
                    size_t count)
{
    struct scan s = scan_rows(r, clause, set, count + r->margin);

    if (s.uppers.n < count) {
        return s.vectors_n;
    }
    while (s.uppers.n > count && job_spend(s.job, 100)) {
        s.uppers.items[0] = s.uppers.items[--s.uppers.n];
        binary_heap_down(farthest_first, s.uppers.items, 0, s.uppers.n);
    }
    memset(set.words, 0, set.n * sizeof(*set.words));
    for (size_t i = 0; i < s.candidates.n && job_spend(s.job, 10); i++) {
        const struct candidate c = s.candidates.items[i];

        if (c.lower <= s.uppers.items[0]) {
            bits_put(set, c.row, true);
        } else if (c.lower <= s.limit) {
            ARRAY_ADD(s.job, &r->round.margin_rows, c.row);
        }
    }
    return s.vectors_n;
}
