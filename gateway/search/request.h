// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_REQUEST_H
#define GATEWAY_SEARCH_REQUEST_H

/*
 * A parsed request. Both commands are a query, whose matches become records, and steps that work
 * on those records. FT.SEARCH has only the steps that sort and cut.
 */

#include "gateway/search/functions.h"
#include "gateway/search/query.h"
#include "gateway/search/search.h"

enum source {
    SOURCE_UNKNOWN, /* until the query has been parsed, which names the distances */
    SOURCE_COMPUTED,
    SOURCE_KEY,
    SOURCE_SCORE,
    SOURCE_FIELD, /* the row, or the document where the row lacks the value */
    SOURCE_DISTANCE,
    SOURCE_CONTENT,
    SOURCE_ALL_FIELDS, /* of a hash, as a list of names and values */
};

/* A named value of each record. */
struct property {
    struct bytes name, identifier;
    enum source source;
    bool is_loaded; /* by LOAD or RETURN */
    size_t slot;    /* among a record's computed values, or among those read from its document */
    const struct field *field;
    struct json_path *path; /* unless it has a field */
    const struct vector_clause *clause;
};

typedef ARRAY(struct property *) property_array;

/* An expression is a list of these, in postfix order. Each leaves one value on a stack. */
struct instruction {
    const struct function *function; /* takes n values */
    size_t n;
    const struct property *property;
    struct value constant;
};

enum reducer_kind {
    REDUCE_COUNT,
    REDUCE_FIRST_VALUE,
    REDUCE_TOLIST,
    REDUCE_COUNT_DISTINCT,
    REDUCE_COUNT_DISTINCTISH,
    REDUCE_SUM, /* This and the following ones take only numbers. */
    REDUCE_AVG,
    REDUCE_MIN,
    REDUCE_MAX,
    REDUCE_STDDEV,
    REDUCE_QUANTILE,
};

struct sort_key {
    const struct property *property;
    bool is_descending;
};

typedef ARRAY(struct sort_key) sort_key_array;

struct reducer {
    enum reducer_kind kind;
    const struct property *input, *output;
    double quantile;
    sort_key_array order; /* of FIRST_VALUE */
};

enum step_kind { STEP_ARRANGE, STEP_APPLY, STEP_FILTER, STEP_GROUP };

struct step {
    enum step_kind kind;
    property_array inputs, outputs; /* A group's keys come first in both. */
    sort_key_array order;
    uint64_t offset, limit;
    ARRAY(struct instruction) expression;
    size_t keys_n;
    ARRAY(struct reducer) reducers;
};

enum scorer { BM25STD, BM25STD_NORM, BM25STD_TANH, BM25, TFIDF, TFIDF_DOCNORM, DOCSCORE };

struct search_request {
    struct job job;
    const struct search_limits *limits;
    struct query query;
    const char *language;
    enum scorer scorer;
    bool is_aggregation, has_content, shows_scores, needs_scores, loads_all, has_groups;
    bool has_keys, has_cursor;
    struct names *keys; /* INKEYS */
    struct search_cursor_options cursor;

    ARRAY(struct step *) steps;
    property_array inputs; /* all that are not computed */
    property_array shown;
    struct names *names; /* of the properties that a step can use; finally of the shown ones */
    size_t computed_n;
    uint32_t terms;         /* so far, in all but the query */
    span_array hash_fields; /* to fetch, unless it loads all */
};

/* A scanner whose terms count on from those of the request. */
static inline struct scanner request_scanner(struct search_request *q, struct bytes text)
{
    return (struct scanner){.job = &q->job, .limits = q->limits, .text = text, .terms = q->terms};
}

/* These two return NULL if the job has failed. */
struct property *property_new(struct search_request *q, struct bytes name, enum source source);
struct step *step_new(struct search_request *q, enum step_kind kind);
/* Finds a property by its name, with or without `@`, and adds it to the step's inputs. */
const struct property *step_input(struct search_request *q, struct step *step, struct bytes name);
/* LOAD, or RETURN. */
void parse_load(struct search_request *q, struct arguments *a);
/* Takes a step of FT.AGGREGATE, or returns false. */
bool parse_step(struct search_request *q, struct arguments *a);
void parse_step_expression(struct search_request *q, struct step *step, struct bytes text);

#endif
