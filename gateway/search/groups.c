// SPDX-License-Identifier: Apache-2.0
/* GROUPBY and its reducers. No result depends on the order in which the records come. */
#include "gateway/search/run.h"

#include <math.h>

/* The groups form a tree with one level for each key. Only its leaves have members. */
struct group {
    const struct group *parent;
    struct value key;
    struct names *children[VALUE_LIST]; /* by the kind of their key */
    ARRAY(const struct record *) members;
};

struct grouping {
    struct run *run;
    struct job *job;
    const struct step *step;
    ARRAY(const struct group *) groups;
    value_array values; /* of one reducer and group */
};

/* Gives equal values one form, so that it does not matter which of them stands for all. */
static struct value canonical(struct value v)
{
    if (v.kind == VALUE_NUMBER) {
        v.is_stored = v.is_stored || v.text.n > 0;
        v.number = isnan(v.number) ? (double)NAN : v.number + 0;
        v.text = (struct bytes){};
    }
    return value_exists(&v) ? v : NULL_VALUE;
}

static struct bytes name_of(const struct value *v)
{
    return v->kind == VALUE_NUMBER ? (struct bytes){(const void *)&v->number, sizeof(v->number)}
                                   : v->text;
}

/* A record whose key is a list belongs to a group for each of its items. */
static void add_member(struct grouping *g, struct group *group, const struct record *record,
                       size_t level)
{
    if (level == g->step->keys_n) {
        if (group->members.n == 0) {
            ARRAY_ADD(g->job, &g->groups, group);
        }
        ARRAY_ADD(g->job, &group->members, record);
        return;
    }
    const struct value v = record_value(g->run, record, g->step->inputs.items[level]);

    for (size_t i = 0; i < (v.kind == VALUE_LIST ? v.n : 1); i++) {
        const struct value key = canonical(v.kind == VALUE_LIST ? v.items[i] : v);
        struct group *child = names_get(group->children[key.kind], name_of(&key));

        if (child == nullptr && (child = job_take(g->job, 1, sizeof(*child))) != nullptr) {
            *child = (struct group){.parent = group, .key = key};
            names_put(g->job, &group->children[key.kind], name_of(&child->key), child);
        }
        if (child == nullptr || !job_spend(g->job, 150 + key.text.n)) {
            return;
        }
        add_member(g, child, record, level + 1);
    }
}

/* Collects the values that exist, with lists taken apart. */
static void collect_values(struct grouping *g, const struct group *group,
                           const struct reducer *reducer)
{
    g->values.n = 0;
    for (size_t k = 0; k < group->members.n && job_spend(g->job, 30); k++) {
        const struct value v = record_value(g->run, group->members.items[k], reducer->input);

        for (size_t i = 0; i < (v.kind == VALUE_LIST ? v.n : 1) && job_spend(g->job, 10); i++) {
            struct value item = v.kind == VALUE_LIST ? v.items[i] : v;

            if (reducer->kind >= REDUCE_SUM) {
                item.kind = value_to_number(&item, &item.number) ? VALUE_NUMBER : VALUE_NULL;
            }
            if (value_exists(&item)) {
                ARRAY_ADD(g->job, &g->values, canonical(item));
            }
        }
    }
}

static int compare_values(void *job, const void *a, const void *b)
{
    return value_compare(job, a, b);
}

static void sort_values(struct grouping *g, size_t first_n)
{
    job_sort(g->job, g->values.items, g->values.n, first_n,
             (struct ordering){sizeof(struct value), compare_values, g->job});
}

static value_array distinct_values(struct grouping *g)
{
    value_array distinct = {};

    sort_values(g, g->values.n);
    for (size_t i = 0; i < g->values.n && job_spend(g->job, 20); i++) {
        if (i == 0 || value_compare(g->job, &g->values.items[i - 1], &g->values.items[i]) != 0) {
            ARRAY_ADD(g->job, &distinct, g->values.items[i]);
        }
    }
    return distinct;
}

/* Adds in fixed point, with 94 bits below the largest number, where order makes no difference. */
static double sum_of_values(struct grouping *g)
{
    __extension__ __int128 sum = 0;
    double top = 0, infinite = 0;

    for (size_t i = 0; i < g->values.n && job_spend(g->job, 5); i++) {
        const double x = g->values.items[i].number;

        top = fmax(top, fabs(x));
        infinite += isfinite(x) ? 0 : x;
    }
    if (infinite != 0 || top == 0) {
        return infinite;
    }
    const int shift = 93 - ilogb(top);

    for (size_t i = 0; i < g->values.n && job_spend(g->job, 20); i++) {
        sum += (typeof(sum))ldexp(g->values.items[i].number, shift);
    }
    return ldexp((double)sum, -shift);
}

static double deviation_of_values(struct grouping *g)
{
    const double n = (double)g->values.n, mean = sum_of_values(g) / n;

    for (size_t i = 0; i < g->values.n && job_spend(g->job, 5); i++) {
        g->values.items[i].number -= mean;
        g->values.items[i].number *= g->values.items[i].number;
    }
    return n < 2 ? 0 : sqrt(sum_of_values(g) / (n - 1));
}

/* The least value that this share of all values does not exceed. */
static struct value quantile_of_values(struct grouping *g, double share)
{
    const size_t rank = greater((size_t)ceil(share * (double)g->values.n), 1);

    sort_values(g, rank);
    return g->values.items[rank - 1];
}

static struct value extreme_value(struct grouping *g, int sign)
{
    const struct value *best = g->values.items;

    for (size_t i = 1; i < g->values.n && job_spend(g->job, 10); i++) {
        best = sign * value_compare(g->job, &g->values.items[i], best) > 0 ? &g->values.items[i]
                                                                           : best;
    }
    return *best;
}

static struct value first_value(struct grouping *g, const struct group *group,
                                const struct reducer *reducer)
{
    const struct record *first = group->members.items[0];

    for (size_t i = 1; i < group->members.n && job_spend(g->job, 30); i++) {
        if (records_compare(g->run, reducer->order, group->members.items[i], first) < 0) {
            first = group->members.items[i];
        }
    }
    const struct value v = record_value(g->run, first, reducer->input);

    return value_exists(&v) ? v : NULL_VALUE;
}

static struct value reduce(struct grouping *g, const struct group *group,
                           const struct reducer *reducer)
{
    if (reducer->kind > REDUCE_FIRST_VALUE) {
        collect_values(g, group, reducer);
    }
    if (reducer->kind > REDUCE_SUM && g->values.n == 0) {
        return NULL_VALUE;
    }
    switch (reducer->kind) {
    case REDUCE_COUNT:
        return value_of_number((double)group->members.n);
    case REDUCE_FIRST_VALUE:
        return first_value(g, group, reducer);
    case REDUCE_TOLIST:
        return value_of_list(distinct_values(g));
    case REDUCE_COUNT_DISTINCT:
    case REDUCE_COUNT_DISTINCTISH:
        return value_of_number((double)distinct_values(g).n);
    case REDUCE_SUM:
        return value_of_number(sum_of_values(g));
    case REDUCE_AVG:
        return value_of_number(sum_of_values(g) / (double)g->values.n);
    case REDUCE_MIN:
    case REDUCE_MAX:
        return extreme_value(g, reducer->kind == REDUCE_MAX ? 1 : -1);
    case REDUCE_STDDEV:
        return value_of_number(deviation_of_values(g));
    case REDUCE_QUANTILE:
        break;
    }
    return quantile_of_values(g, reducer->quantile);
}

static struct record record_of_group(struct grouping *g, const struct group *group)
{
    const struct step *step = g->step;
    struct value *values = job_take(g->job, g->run->request->computed_n, sizeof(*values));
    bool reveals_members = group->members.n == 1;

    for (size_t i = 0; values != nullptr && i < step->reducers.n && job_spend(g->job, 30); i++) {
        const struct reducer *reducer = &step->reducers.items[i];

        values[reducer->output->slot] = reduce(g, group, reducer);
        reveals_members = reveals_members || reducer->kind == REDUCE_TOLIST ||
                          reducer->kind == REDUCE_FIRST_VALUE;
    }
    for (size_t i = 0; reveals_members && g->run->round.grouping == nullptr &&
                       i < group->members.n && job_spend(g->job, 5);
         i++) {
        ARRAY_ADD(g->job, &g->run->round.revealed, group->members.items[i]->row);
    }
    for (size_t i = step->keys_n; values != nullptr && i-- > 0; group = group->parent) {
        values[step->outputs.items[i]->slot] = group->key;
    }
    return (struct record){.row = NO_ROW, .computed = values};
}

void records_group(struct run *r, const struct step *step)
{
    struct grouping g = {.run = r, .job = &r->round.job, .step = step};
    struct group root = {};
    record_array records = {};

    for (size_t i = 0; i < r->round.records.n && job_spend(g.job, 10); i++) {
        add_member(&g, &root, &r->round.records.items[i], 0);
    }
    for (size_t i = 0; i < g.groups.n && job_spend(g.job, 50 + 4 * r->request->computed_n); i++) {
        ARRAY_ADD(g.job, &records, record_of_group(&g, g.groups.items[i]));
    }
    r->round.records = records;
    r->round.grouping = step;
}
