// SPDX-License-Identifier: Apache-2.0
/* Parses the options of a request, and decides where each of its properties comes from. */
#include "gateway/search/request.h"

static const char *const scorers[] = {"BM25STD", "BM25STD.NORM",  "BM25STD.TANH", "BM25",
                                      "TFIDF",   "TFIDF.DOCNORM", "DOCSCORE",     nullptr};

struct options {
    ARRAY(struct range_option) ranges;
    struct bytes sort_name;
    bool is_descending, has_return;
    uint64_t offset, limit;
};

static void parse_parameters(struct search_request *q, struct arguments *a)
{
    for (struct arguments list = arguments_list(a); arguments_remain(&list);) {
        const struct bytes name = arguments_word(&list);

        if (names_get(q->query.parameters, name) != nullptr) {
            JOB_REFUSE(&q->job, "Duplicate parameter `%.*s`", WORD_QUOTE(name));
        }
        names_put(&q->job, &q->query.parameters, name, (void *)(uintptr_t)list.words);
        arguments_word(&list);
    }
}

static bool parse_common_option(struct search_request *q, struct arguments *a)
{
    if (arguments_take(a, "PARAMS")) {
        parse_parameters(q, a);
    } else if (arguments_take(a, "DIALECT")) {
        q->query.dialect = 1 + arguments_choice(a, (const char *[]){"1", "2", "3", "4", nullptr});
    } else if (arguments_take(a, "VERBATIM")) {
        q->query.is_verbatim = true;
    } else if (arguments_take(a, "SLOP")) {
        q->query.slop = arguments_take(a, "-1") ? UINT64_MAX : arguments_count(a);
    } else if (arguments_take(a, "INORDER")) {
        q->query.is_in_order = true;
    } else if (arguments_take(a, "LANGUAGE")) {
        q->language = read_language(a);
    } else if (arguments_take(a, "SCORER")) {
        q->scorer = (enum scorer)arguments_choice(a, scorers);
    } else if (arguments_take(a, "TIMEOUT")) {
        arguments_count(a);
    } else if (arguments_take(a, "FORMAT")) {
        arguments_choice(a, (const char *[]){"STRING", nullptr});
    } else if (arguments_take(a, "NOSTOPWORDS")) {
        q->query.stop_words = nullptr;
    } else { /* Counts are always exact. */
        return arguments_take(a, "WITHCOUNT") || arguments_take(a, "WITHOUTCOUNT");
    }
    return true;
}

static void parse_range_option(struct options *o, struct arguments *a, size_t words_n)
{
    const struct bytes field = arguments_word(a), *words = a->words;

    for (size_t i = 0; i < words_n; i++) {
        arguments_word(a);
    }
    if (!a->job->has_failed) {
        ARRAY_ADD(a->job, &o->ranges,
                  (struct range_option){field, job_join(a->job, words, words_n, " ")});
    }
}

static void parse_search_option(struct search_request *q, struct options *o, struct arguments *a)
{
    if (arguments_take(a, "NOCONTENT")) {
        q->has_content = false;
    } else if (arguments_take(a, "RETURN")) {
        o->has_return = true;
        parse_load(q, a);
    } else if (arguments_take(a, "WITHSCORES")) {
        q->shows_scores = true;
    } else if (arguments_take(a, "SORTBY")) {
        o->sort_name = arguments_word(a);
        o->is_descending = !arguments_take(a, "ASC") && arguments_take(a, "DESC");
    } else if (arguments_take(a, "LIMIT")) {
        o->offset = arguments_count(a);
        o->limit = arguments_count(a);
    } else if (arguments_take(a, "FILTER") || arguments_take(a, "GEOFILTER")) {
        parse_range_option(o, a, word_is(a->keyword, "filter") ? 2 : 4);
    } else if (arguments_take(a, "INFIELDS")) {
        q->query.text_fields = arguments_list(a);
    } else if (arguments_take(a, "INKEYS")) {
        q->has_keys = true;
        for (struct arguments list = arguments_list(a); arguments_remain(&list);) {
            names_put(&q->job, &q->keys, arguments_word(&list), q);
        }
    } else {
        arguments_refuse(a);
    }
}

static void parse_aggregation_option(struct search_request *q, struct arguments *a)
{
    if (arguments_take(a, "ADDSCORES")) {
        q->shows_scores = true;
    } else if (arguments_take(a, "WITHCURSOR")) {
        q->has_cursor = true;
    } else if (q->has_cursor && arguments_take(a, "COUNT")) {
        q->cursor.count = arguments_count(a);
    } else if (q->has_cursor && arguments_take(a, "MAXIDLE")) {
        q->cursor.max_idle_ms = arguments_count(a);
    } else if (!parse_step(q, a)) {
        arguments_refuse(a);
    }
}

static void sort_by(struct search_request *q, struct step *step, struct property *p,
                    bool is_descending)
{
    ARRAY_ADD(&q->job, &step->inputs, p);
    ARRAY_ADD(&q->job, &step->order, (struct sort_key){p, is_descending});
}

/* The last step gives the records a definite order, which in FT.SEARCH its options decide. */
static void add_last_step(struct search_request *q, const struct options *o)
{
    struct step *step = step_new(q, STEP_ARRANGE);
    const size_t returned_n = q->shown.n;

    if (step == nullptr || q->is_aggregation) {
        return;
    }
    step->offset = o->offset;
    step->limit = o->limit;
    if (o->sort_name.p != nullptr) {
        q->names = nullptr; /* Sorting uses the rows, even if the same field is returned. */
        ARRAY_ADD(&q->job, &step->order,
                  (struct sort_key){step_input(q, step, o->sort_name), o->is_descending});
        q->shown.n = o->has_return || !q->query.schema->is_json ? returned_n : q->shown.n;
        return;
    }
    if (q->query.root->is_scored) {
        sort_by(q, step, property_new(q, word_of(""), SOURCE_SCORE), true);
    }
    if (q->query.knn != nullptr) {
        sort_by(q, step, q->query.knn->distance, false);
    }
}

/* Gives each vector clause a property, and returns those that have names. */
static struct names *add_distances(struct search_request *q, property_array *named)
{
    struct names *names = nullptr;

    for (size_t i = 0; i < q->query.clauses.n && job_spend(&q->job, 100); i++) {
        struct vector_clause *clause = q->query.clauses.items[i];

        if ((clause->distance = property_new(q, clause->name, SOURCE_DISTANCE)) == nullptr) {
            break;
        }
        clause->distance->clause = clause;
        if (names_get(names, clause->name) != nullptr) {
            JOB_REFUSE(&q->job, "two distances have the name `%.*s`", WORD_QUOTE(clause->name));
        } else if (clause->name.n > 0) {
            names_put(&q->job, &names, clause->name, clause->distance);
            ARRAY_ADD(&q->job, named, clause->distance);
        }
    }
    return names;
}

static void find_source(struct search_request *q, struct property *p, struct names *distances)
{
    const struct property *distance = names_get(distances, p->identifier);

    if (distance != nullptr) {
        *p = (struct property){.name = p->name,
                               .source = SOURCE_DISTANCE,
                               .slot = distance->slot,
                               .clause = distance->clause};
    } else if (bytes_equal(p->identifier, word_of("__key"))) {
        p->source = SOURCE_KEY;
    } else if (q->is_aggregation && bytes_equal(p->identifier, word_of("__score"))) {
        p->source = SOURCE_SCORE;
    } else if ((p->field = names_get(q->query.schema->fields_by_name, p->identifier)) != nullptr) {
        const bool needs_content = !q->is_aggregation || field_is_normalized(p->field);

        p->source = p->is_loaded && needs_content ? SOURCE_CONTENT : SOURCE_FIELD;
        p->identifier = p->field->identifier;
    } else if (!p->is_loaded && !(q->is_aggregation && q->loads_all)) {
        JOB_REFUSE(&q->job, "Property `%.*s` not loaded nor in schema", WORD_QUOTE(p->name));
    } else {
        p->source = SOURCE_CONTENT;
        if (q->query.schema->is_json && word_has_prefix(p->identifier, word_of("$"))) {
            p->path = json_path_parse(q->job.memory, p->identifier, q->limits->depth, q->job.error);
            q->job.has_failed = p->path == nullptr;
        }
    }
}

/* A row can be made again only from the schema's fields, so every fetch includes them. */
static void find_sources(struct search_request *q, struct names *distances)
{
    const struct schema *schema = q->query.schema;
    struct names *others = nullptr;

    for (size_t i = 0; i < schema->hash_fields.n; i++) {
        ARRAY_ADD(&q->job, &q->hash_fields, schema->hash_fields.items[i]);
    }
    for (size_t i = 0; i < q->inputs.n && job_spend(&q->job, 300); i++) {
        struct property *p = q->inputs.items[i];

        if (p->source == SOURCE_UNKNOWN) {
            find_source(q, p, distances);
        }
        q->needs_scores = q->needs_scores || p->source == SOURCE_SCORE;
        if (p->source == SOURCE_CONTENT && names_get(others, p->identifier) == nullptr &&
            names_get(schema->fields_by_identifier, p->identifier) == nullptr) {
            names_put(&q->job, &others, p->identifier, p);
            ARRAY_ADD(&q->job, &q->hash_fields, p->identifier);
        }
    }
}

/* Shows each name once: where it first appears, and with its last meaning. */
static void choose_shown(struct search_request *q, property_array all)
{
    struct names *latest = nullptr;

    for (size_t i = 0; i < all.n && job_spend(&q->job, 100); i++) {
        names_put(&q->job, &latest, all.items[i]->name, all.items[i]);
    }
    q->names = nullptr;
    q->shown = (property_array){};
    for (size_t i = 0; i < all.n && q->has_content && job_spend(&q->job, 200); i++) {
        if (names_get(q->names, all.items[i]->name) == nullptr) {
            names_put(&q->job, &q->names, all.items[i]->name, q);
            ARRAY_ADD(&q->job, &q->shown, names_get(latest, all.items[i]->name));
        }
    }
}

/* Completes a request whose options and query have been parsed. */
static void complete(struct search_request *q, const struct options *o)
{
    const bool is_json = q->query.schema->is_json;
    property_array all = {};
    struct names *distances = add_distances(q, &all);

    if (q->query.knn != nullptr && !q->job.has_failed) {
        sort_by(q, q->steps.items[0], q->query.knn->distance, false);
        q->steps.items[0]->limit = q->query.knn->count;
    }
    q->has_content = q->has_content && (!o->has_return || q->shown.n > 0);
    q->loads_all = q->loads_all || (!q->is_aggregation && !o->has_return && q->has_content);
    add_last_step(q, o);
    if (q->is_aggregation && q->shows_scores) {
        ARRAY_ADD(&q->job, &all, property_new(q, word_of("__score"), SOURCE_SCORE));
    }
    all.n = o->has_return || q->has_groups ? 0 : all.n;
    for (size_t i = 0; i < q->shown.n; i++) {
        ARRAY_ADD(&q->job, &all, q->shown.items[i]);
    }
    if (q->loads_all && !q->has_groups) {
        struct property *whole =
            property_new(q, word_of("$"), is_json ? SOURCE_UNKNOWN : SOURCE_ALL_FIELDS);

        if (whole != nullptr) {
            whole->is_loaded = true;
            ARRAY_ADD(&q->job, &all, whole);
        }
    }
    if (q->is_aggregation && is_json && q->query.dialect > 2) {
        JOB_REFUSE(&q->job, "FT.AGGREGATE on JSON supports only DIALECT 1 and 2");
    }
    q->needs_scores = q->shows_scores;
    find_sources(q, distances);
    choose_shown(q, all);
}

struct search_request *search_parse(const struct search_host *host, const struct schema *schema,
                                    bool is_aggregation, const struct bytes *words, size_t n,
                                    struct reply *error)
{
    struct search_request *q = memory_take(host->memory, sizeof(*q));
    struct options o = {.limit = 10};

    if (q == nullptr) {
        return nullptr;
    }
    *q = (struct search_request){
        .job = {.memory = host->memory, .work = host->work, .error = error},
        .limits = host->limits,
        .query = {.schema = schema,
                  .stop_words = schema->stop_words,
                  .dialect = 1,
                  .slop = UINT64_MAX},
        .language = schema->language,
        .is_aggregation = is_aggregation,
        .has_content = true,
    };
    struct arguments a = {&q->job, words, n, word_of("the index")};
    const struct scanner query = request_scanner(q, arguments_word(&a));

    step_new(q, STEP_ARRANGE); /* The first step is that of KNN. Without KNN it is skipped. */
    while (arguments_remain(&a)) {
        if (parse_common_option(q, &a)) {
            continue;
        }
        if (is_aggregation) {
            parse_aggregation_option(q, &a);
        } else {
            parse_search_option(q, &o, &a);
        }
    }
    query_parse(&q->query, query, o.ranges.items, o.ranges.n);
    if (!q->job.has_failed) {
        complete(q, &o);
    }
    q->job.work = nullptr;
    if (q->job.has_failed) {
        search_request_free(q);
        return nullptr;
    }
    return q;
}

void search_request_free(struct search_request *q)
{
    if (q == nullptr) {
        return;
    }
    for (size_t i = 0; i < q->inputs.n; i++) {
        json_path_free(q->inputs.items[i]->path);
    }
    job_clear(&q->job);
    memory_give(q->job.memory, q, sizeof(*q));
}

bool search_wants_cursor(const struct search_request *q, struct search_cursor_options *ret)
{
    *ret = q->cursor;
    return q->has_cursor;
}
