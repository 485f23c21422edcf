// SPDX-License-Identifier: Apache-2.0
/* Parses the steps of FT.AGGREGATE, and keeps the names that they can use. */
#include "gateway/search/request.h"

static const char *const reducer_names[] = {
    "count", "first_value", "tolist", "count_distinct", "count_distinctish", "sum",
    "avg",   "min",         "max",    "stddev",         "quantile",          nullptr};

struct property *property_new(struct search_request *q, struct bytes name, enum source source)
{
    struct property *p = job_take(&q->job, 1, sizeof(*p));
    struct scanner limit = request_scanner(q, name);

    if (p == nullptr) {
        return nullptr;
    }
    *p = (struct property){.name = name, .identifier = name, .source = source};
    p->slot = source == SOURCE_COMPUTED ? q->computed_n++ : q->inputs.n;
    if (source != SOURCE_COMPUTED) {
        ARRAY_ADD(&q->job, &q->inputs, p);
    }
    if (source == SOURCE_COMPUTED || source == SOURCE_UNKNOWN) {
        scanner_count_term(&limit);
        q->terms++;
    }
    return q->job.has_failed ? nullptr : p;
}

static struct property *show(struct search_request *q, struct property *p)
{
    if (p != nullptr) {
        names_put(&q->job, &q->names, p->name, p);
        ARRAY_ADD(&q->job, &q->shown, p);
    }
    return p;
}

struct step *step_new(struct search_request *q, enum step_kind kind)
{
    struct step *step = job_take(&q->job, 1, sizeof(*step));

    if (step != nullptr) {
        *step = (struct step){.kind = kind, .limit = INT64_MAX};
        ARRAY_ADD(&q->job, &q->steps, step);
    }
    return step;
}

static struct bytes without_at(struct bytes name)
{
    return name.n > 0 && name.p[0] == '@' ? (struct bytes){name.p + 1, name.n - 1} : name;
}

const struct property *step_input(struct search_request *q, struct step *step, struct bytes name)
{
    struct property *p = names_get(q->names, name = without_at(name));

    if (p == nullptr && q->has_groups) {
        JOB_REFUSE(&q->job, "Property `%.*s` is no result of GROUPBY", WORD_QUOTE(name));
    } else if (p == nullptr) {
        p = show(q, property_new(q, name, SOURCE_UNKNOWN));
    }
    ARRAY_ADD(&q->job, &step->inputs, p);
    return p;
}

void parse_load(struct search_request *q, struct arguments *a)
{
    for (struct arguments list = arguments_list(a); arguments_remain(&list);) {
        const struct bytes identifier = without_at(arguments_word(&list));
        const struct bytes name = arguments_take(&list, "AS") ? arguments_word(&list) : identifier;
        struct property *p = show(q, property_new(q, name, SOURCE_UNKNOWN));

        if (p != nullptr) {
            p->identifier = identifier;
            p->is_loaded = true;
        }
    }
}

static void parse_order(struct search_request *q, struct step *step, struct arguments *list,
                        sort_key_array *order)
{
    while (arguments_remain(list)) {
        struct sort_key key = {.property = step_input(q, step, arguments_word(list))};

        key.is_descending = !arguments_take(list, "ASC") && arguments_take(list, "DESC");
        ARRAY_ADD(&q->job, order, key);
    }
}

/* The name that Redis gives a reducer without AS. */
static struct bytes generated_name(struct job *job, enum reducer_kind kind, struct arguments list)
{
    span_array words = {};

    while (arguments_remain(&list)) {
        ARRAY_ADD(job, &words, without_at(arguments_word(&list)));
    }
    const struct bytes parts[] = {word_of("__generated_alias"), word_of(reducer_names[kind]),
                                  job_join(job, words.items, words.n, ",")};

    return text_converted(job, job_join(job, parts, 3, ""), TEXT_FOLD);
}

static void parse_reducer(struct search_request *q, struct step *step, struct arguments *a)
{
    struct reducer r = {.kind = (enum reducer_kind)arguments_choice(a, reducer_names)};
    struct arguments list = arguments_list(a);
    const struct bytes name =
        arguments_take(a, "AS") ? arguments_word(a) : generated_name(&q->job, r.kind, list);
    struct property *output = property_new(q, name, SOURCE_COMPUTED);

    if (r.kind != REDUCE_COUNT) {
        r.input = step_input(q, step, arguments_word(&list));
    }
    if (r.kind == REDUCE_QUANTILE) {
        r.quantile = arguments_number(&list, 0, 1);
    } else if (r.kind == REDUCE_FIRST_VALUE && arguments_take(&list, "BY")) {
        parse_order(q, step, &list, &r.order);
    }
    if (list.n > 0) {
        arguments_refuse(&list);
    }
    r.output = output;
    ARRAY_ADD(&q->job, &step->reducers, r);
    ARRAY_ADD(&q->job, &step->outputs, output);
}

static void parse_group(struct search_request *q, struct step *step, struct arguments *a)
{
    for (struct arguments list = arguments_list(a); arguments_remain(&list); step->keys_n++) {
        const struct bytes name = arguments_word(&list);

        step_input(q, step, name);
        ARRAY_ADD(&q->job, &step->outputs, property_new(q, without_at(name), SOURCE_COMPUTED));
    }
    if (step->keys_n > q->limits->depth) {
        JOB_REFUSE(&q->job,
                   "GROUPBY has over %u properties, which is the gateway's --nesting-depth",
                   q->limits->depth);
    }
    while (arguments_take(a, "REDUCE")) {
        parse_reducer(q, step, a);
    }
    q->has_groups = true;
    q->names = nullptr;
    q->shown.n = 0;
    for (size_t i = 0; i < step->outputs.n && job_spend(&q->job, 100); i++) {
        show(q, step->outputs.items[i]);
    }
}

/* As in Redis, SORTBY and LIMIT beside each other are one step, in either order. */
static void parse_arrangement(struct search_request *q, struct arguments *a, bool is_sort)
{
    struct step *step = q->steps.n > 1 ? q->steps.items[q->steps.n - 1] : nullptr;

    if (step == nullptr || step->kind != STEP_ARRANGE || (is_sort && step->order.n > 0)) {
        step = step_new(q, STEP_ARRANGE);
    }
    if (step != nullptr && is_sort) {
        struct arguments list = arguments_list(a);

        parse_order(q, step, &list, &step->order);
        const uint64_t max = arguments_take(a, "MAX") ? arguments_count(a) : 0;

        step->limit = max > 0 ? max : step->limit;
    } else if (step != nullptr) {
        step->offset = arguments_count(a);
        step->limit = arguments_count(a);
    }
}

bool parse_step(struct search_request *q, struct arguments *a)
{
    struct step *step;

    if (!q->has_groups && arguments_take(a, "LOAD")) {
        if (arguments_take(a, "*")) {
            q->loads_all = true;
        } else {
            parse_load(q, a);
        }
    } else if (arguments_take(a, "SORTBY") || arguments_take(a, "LIMIT")) {
        parse_arrangement(q, a, word_is(a->keyword, "sortby"));
    } else if (arguments_take(a, "GROUPBY") && (step = step_new(q, STEP_GROUP)) != nullptr) {
        parse_group(q, step, a);
    } else if (arguments_take(a, "FILTER") && (step = step_new(q, STEP_FILTER)) != nullptr) {
        parse_step_expression(q, step, arguments_word(a));
    } else if (arguments_take(a, "APPLY") && (step = step_new(q, STEP_APPLY)) != nullptr) {
        const struct bytes text = arguments_word(a);
        const struct bytes name = arguments_take(a, "AS") ? arguments_word(a) : text;

        parse_step_expression(q, step, text);
        ARRAY_ADD(&q->job, &step->outputs, show(q, property_new(q, name, SOURCE_COMPUTED)));
    } else {
        return false;
    }
    return true;
}
