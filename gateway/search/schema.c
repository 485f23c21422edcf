// SPDX-License-Identifier: Apache-2.0
#include "gateway/search/field.h"
#include "gateway/search/text.h"

#include <float.h>
#include <libstemmer.h>
#include <stdcountof.h>

const char *const field_type_names[] = {"TAG", "TEXT", "NUMERIC", "GEO", "VECTOR", nullptr};

static const char *const key_types[] = {"HASH", "JSON", nullptr};
static const char *const algorithms[] = {"FLAT", "HNSW", nullptr};
static const char *const vector_types[] = {"FLOAT32", "FLOAT64", "FLOAT16", "BFLOAT16",
                                           "INT8",    "UINT8",   nullptr};
static const char *const metrics[] = {"L2", "IP", "COSINE", nullptr};
static const char *const graph_options[] = {"M", "ef_construction", "ef_runtime", nullptr};
/* In the order of their bits. The last three ask for what every field can do. */
static const char *const flags[] = {"CASESENSITIVE", "SORTABLE",     "UNF",
                                    "NOSTEM",        "NOINDEX",      "WITHSUFFIXTRIE",
                                    "INDEXEMPTY",    "INDEXMISSING", nullptr};

static const char default_stop_words[] = "a an and are as at be but by for if in into is it no not "
                                         "of on or such that the their then there these they this "
                                         "to was will with";

const char *read_language(struct arguments *a)
{
    return sb_stemmer_list()[arguments_choice(a, sb_stemmer_list())];
}

static void read_options(struct schema *s, struct arguments *a)
{
    bool has_stop_words = false;

    while (arguments_remain(a) && !arguments_take(a, "SCHEMA")) {
        if (arguments_take(a, "ON")) {
            s->is_json = arguments_choice(a, key_types) == 1;
        } else if (arguments_take(a, "PREFIX")) {
            for (struct arguments list = arguments_list(a); arguments_remain(&list);) {
                ARRAY_ADD(a->job, &s->prefixes, job_copy(a->job, arguments_word(&list)));
            }
        } else if (arguments_take(a, "STOPWORDS")) {
            has_stop_words = true;
            for (struct arguments list = arguments_list(a); arguments_remain(&list);) {
                names_put(a->job, &s->stop_words,
                          text_converted(a->job, arguments_word(&list), TEXT_FOLD), s);
            }
        } else if (arguments_take(a, "LANGUAGE")) {
            s->language = read_language(a);
        } else if (arguments_take(a, "SCORE")) {
            s->score = arguments_number(a, 0, 1);
        } else if (arguments_take(a, "NOOFFSETS") || arguments_take(a, "NOHL") ||
                   arguments_take(a, "MAXTEXTFIELDS")) {
            ARRAY_ADD(a->job, &s->options, job_copy(a->job, a->keyword));
        } else {
            arguments_refuse(a);
        }
    }
    for (struct bytes rest = word_of(default_stop_words); !has_stop_words && rest.p != nullptr;) {
        names_put(a->job, &s->stop_words, text_split(a->job, &rest, word_of(" ")), s);
    }
    if (s->prefixes.n == 0) {
        ARRAY_ADD(a->job, &s->prefixes, word_of(""));
    }
}

static void read_vector(struct field *f, struct arguments *a, const struct search_limits *limits)
{
    bool has_type = false, has_metric = false;

    a->keyword = word_of("VECTOR");
    f->is_hnsw = arguments_choice(a, algorithms) == 1;
    for (struct arguments list = arguments_list(a); arguments_remain(&list);) {
        const char *const *option = &graph_options[keyword_index(*list.words, graph_options)];

        if (arguments_take(&list, "TYPE")) {
            f->vector_type = (enum vector_type)arguments_choice(&list, vector_types);
            has_type = true;
        } else if (arguments_take(&list, "DISTANCE_METRIC")) {
            f->metric = (enum vector_metric)arguments_choice(&list, metrics);
            has_metric = true;
        } else if (arguments_take(&list, "DIM")) {
            f->dimensions = arguments_count(&list);
        } else if (*option != nullptr && arguments_take(&list, *option)) {
            f->graph_options[option - graph_options] = arguments_count(&list);
        } else if (arguments_take(&list, "INITIAL_CAP") || arguments_take(&list, "BLOCK_SIZE") ||
                   arguments_take(&list, "EPSILON")) {
            arguments_number(&list, 0, DBL_MAX);
        } else {
            arguments_refuse(&list);
        }
    }
    if (!has_type || !has_metric || f->dimensions == 0) {
        JOB_REFUSE(a->job, "a VECTOR needs TYPE, DISTANCE_METRIC and a DIM above 0");
    } else if (f->dimensions > limits->dimensions) {
        JOB_REFUSE(a->job, "DIM is above %u, which is the gateway's --search-dimensions",
                   limits->dimensions);
    } else if (f->path != nullptr && (word_matches(word_of("*[*]*"), f->identifier) ||
                                      word_matches(word_of("*..*"), f->identifier))) {
        JOB_REFUSE(a->job, "a VECTOR whose path has several values is not supported");
    }
}

/* Takes an option that has a value. A field can have the name of such an option. */
static bool take_option(struct arguments *a, const char *keyword)
{
    const bool begins_field =
        a->n > 1 && (word_is(a->words[1], "as") ||
                     field_type_names[keyword_index(a->words[1], field_type_names)] != nullptr);

    return !begins_field && arguments_take(a, keyword);
}

static void read_field_options(struct field *f, struct arguments *a)
{
    while (arguments_remain(a)) {
        const size_t flag = keyword_index(*a->words, flags);

        if (flags[flag] != nullptr) {
            arguments_word(a);
            f->flags |= 1U << flag;
        } else if (f->type == FIELD_TEXT && take_option(a, "WEIGHT")) {
            f->weight = arguments_number(a, 0, (double)FLT_MAX);
        } else if (f->type == FIELD_TAG && take_option(a, "SEPARATOR")) {
            f->separator = job_copy(a->job, arguments_word(a));
            if (f->separator.n != 1) {
                JOB_REFUSE(a->job, "a SEPARATOR is one byte");
            }
        } else if (f->type == FIELD_TEXT && take_option(a, "PHONETIC")) {
            JOB_REFUSE(a->job, "PHONETIC is not supported");
        } else {
            return;
        }
    }
}

static void read_field(struct schema *s, struct arguments *a, const struct search_limits *limits)
{
    struct job *job = &s->job;
    struct field *f = job_take(job, 1, sizeof(*f));

    if (f == nullptr) {
        return;
    }
    *f = (struct field){.index = (uint32_t)s->fields.n,
                        .identifier = text_converted(job, arguments_word(a), 0),
                        .separator = word_of(s->is_json ? "" : ","),
                        .weight = 1,
                        .graph_options = {16, 200, 10}};
    f->name = arguments_take(a, "AS") ? text_converted(job, arguments_word(a), 0) : f->identifier;
    ARRAY_ADD(job, &s->fields, f);
    if (names_get(s->fields_by_name, f->name) != nullptr) {
        JOB_REFUSE(job, "Duplicate field in schema - %.*s", WORD_QUOTE(f->name));
    }
    names_put(job, &s->fields_by_name, f->name, f);
    if (s->is_json && !job->has_failed) {
        f->path = json_path_parse(job->memory, f->identifier, limits->depth, job->error);
        job->has_failed = f->path == nullptr;
    } else if (names_get(s->fields_by_identifier, f->identifier) == nullptr) {
        names_put(job, &s->fields_by_identifier, f->identifier, f);
        ARRAY_ADD(job, &s->hash_fields, f->identifier);
    }
    a->keyword = f->name;
    f->type = (enum field_type)arguments_choice(a, field_type_names);
    if (f->type == FIELD_VECTOR) {
        read_vector(f, a, limits);
    }
    read_field_options(f, a);
}

struct schema *schema_parse(struct memory *memory, const struct bytes *words, size_t n,
                            const struct search_limits *limits, struct reply *error)
{
    struct schema *s = memory_take(memory, sizeof(*s));

    if (s == nullptr) {
        return nullptr;
    }
    *s = (struct schema){
        .job = {.memory = memory, .error = error}, .language = "english", .score = 1};
    struct arguments a = {&s->job, words, n, word_of("the index")};

    read_options(s, &a);
    if (a.n == 0) {
        JOB_REFUSE(&s->job, "an index needs a SCHEMA with at least one field");
    }
    while (arguments_remain(&a)) {
        read_field(s, &a, limits);
        if (s->fields.n > limits->terms) {
            JOB_REFUSE(&s->job,
                       "the index has over %u fields, which is the gateway's --search-terms",
                       limits->terms);
        }
    }
    if (s->job.has_failed) {
        schema_discard(s);
        return nullptr;
    }
    return s;
}

void schema_discard(struct schema *s)
{
    if (s == nullptr) {
        return;
    }
    for (size_t i = 0; i < s->fields.n; i++) {
        json_path_free(s->fields.items[i]->path);
    }
    job_clear(&s->job);
    memory_give(s->job.memory, s, sizeof(*s));
}

bool schema_is_json(const struct schema *s)
{
    return s->is_json;
}

const struct bytes *schema_prefixes(const struct schema *s, size_t *ret_n)
{
    *ret_n = s->prefixes.n;
    return s->prefixes.items;
}

const struct bytes *schema_hash_fields(const struct schema *s, size_t *ret_n)
{
    *ret_n = s->hash_fields.n;
    return s->hash_fields.items;
}

static void describe_list(const char *name, span_array list, struct reply *r)
{
    reply_text(r, name);
    reply_array(r, list.n);
    for (size_t i = 0; i < list.n; i++) {
        reply_bulk(r, list.items[i]);
    }
}

/* RESP3 has a map with a list of flags. In RESP2 the flags follow the pairs. */
static void describe_field(const struct field *f, struct reply *r)
{
    const size_t graph_n = f->is_hnsw ? countof(f->graph_options) : 0;
    const size_t pairs = 3 + (f->type == FIELD_VECTOR ? 4 + graph_n : field_has_words(f));
    const size_t flags_n = (size_t)__builtin_popcount(f->flags);

    if (r->resp3) {
        reply_map(r, pairs + 1);
    } else {
        reply_array(r, 2 * pairs + flags_n);
    }
    reply_text(r, "identifier");
    reply_bulk(r, f->identifier);
    reply_text(r, "attribute");
    reply_bulk(r, f->name);
    reply_pair(r, "type", field_type_names[f->type]);
    if (f->type == FIELD_TEXT) {
        reply_text(r, "WEIGHT");
        reply_double(r, f->weight);
    } else if (f->type == FIELD_TAG) {
        reply_text(r, "SEPARATOR");
        reply_bulk(r, f->separator);
    } else if (f->type == FIELD_VECTOR) {
        reply_pair(r, "algorithm", algorithms[f->is_hnsw]);
        reply_pair(r, "data_type", vector_types[f->vector_type]);
        reply_integer_pair(r, "dim", (int64_t)f->dimensions);
        reply_pair(r, "distance_metric", metrics[f->metric]);
    }
    for (size_t i = 0; i < graph_n; i++) {
        reply_integer_pair(r, graph_options[i], (int64_t)f->graph_options[i]);
    }
    if (r->resp3) {
        reply_text(r, "flags");
        reply_array(r, flags_n);
    }
    for (size_t i = 0; flags[i] != nullptr; i++) {
        if ((f->flags >> i & 1) != 0) {
            reply_text(r, flags[i]);
        }
    }
}

void schema_describe(const struct schema *s, struct reply *r)
{
    describe_list("index_options", s->options, r);
    reply_text(r, "index_definition");
    reply_map(r, 4);
    reply_pair(r, "key_type", key_types[s->is_json]);
    describe_list("prefixes", s->prefixes, r);
    reply_pair(r, "default_language", s->language);
    reply_text(r, "default_score");
    reply_double(r, s->score);
    reply_text(r, "attributes");
    reply_array(r, s->fields.n);
    for (size_t i = 0; i < s->fields.n; i++) {
        describe_field(s->fields.items[i], r);
    }
}
