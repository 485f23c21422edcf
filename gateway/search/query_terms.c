// SPDX-License-Identifier: Apache-2.0
/* Parses the leaves of a query. The value of a parameter is never read as syntax. */
#include "gateway/resp/number.h"
#include "gateway/search/query.h"
#include "gateway/search/vector.h"

#include <float.h>
#include <math.h>

/* Returns the value of the parameter whose name follows. */
static struct bytes parse_parameter(struct query_parser *p)
{
    const struct bytes name = scanner_name(&p->s);
    const struct bytes *value = names_get(p->query->parameters, name);

    if (value == nullptr) {
        JOB_REFUSE(p->s.job, "No such parameter `%.*s`", WORD_QUOTE(name));
    }
    return value == nullptr ? word_of("") : *value;
}

/* A word, or a number with its sign and fraction, whichever is longer. */
static struct bytes parse_token(struct scanner *s)
{
    const size_t n = scanner_peek(s) == SCANNER_END ? 0 : scanner_number_size(s);

    if (n == 0 || text_is_word_at(s->text, s->at + n)) {
        return scanner_word(s);
    }
    s->at += n;
    return (struct bytes){s->text.p + s->at - n, n};
}

static struct bytes parse_value(struct query_parser *p, unsigned how)
{
    return scanner_take(&p->s, "$")
               ? text_converted(p->s.job, parse_parameter(p), how)
               : text_converted(p->s.job, parse_token(&p->s), how | TEXT_UNESCAPE);
}

static struct node *word_new(struct query_parser *p, const struct field *tag, struct bytes text)
{
    struct node *node = node_new(p, NODE_WORD);

    if (node != nullptr) {
        node->text = text;
        node->is_text = node->is_scored = tag == nullptr;
        node->field = tag;
        node->fields = tag == nullptr ? p->fields : (struct bits){};
    }
    return node;
}

static void add_character(struct query_parser *p, struct node *node, int32_t c)
{
    ARRAY_ADD(p->s.job, &node->pattern.characters, c);
    if (node->pattern.characters.n > TEXT_PATTERN_MAX) {
        JOB_REFUSE(p->s.job, "a pattern has more than %d characters", TEXT_PATTERN_MAX);
    }
}

static void add_text_to_pattern(struct query_parser *p, struct node *node, bool has_wildcards)
{
    for (size_t at = 0; at < node->text.n;) {
        int32_t c = text_next(node->text, &at);

        if (has_wildcards && c == '\\' && at < node->text.n) {
            c = text_next(node->text, &at);
        } else if (has_wildcards && (c == '*' || c == '?')) {
            c = c == '*' ? PATTERN_ANY_TEXT : PATTERN_ANY_CHARACTER;
        }
        add_character(p, node, c);
    }
}

struct node *parse_fuzzy(struct query_parser *p)
{
    uint32_t edits = 0;

    while (edits < 3 && scanner_take(&p->s, "%")) {
        edits++;
    }
    struct node *node = word_new(p, nullptr, parse_value(p, TEXT_FOLD));

    for (; node != nullptr && node->pattern.edits < edits; node->pattern.edits++) {
        scanner_expect(&p->s, "%");
    }
    if (node != nullptr) {
        add_text_to_pattern(p, node, false);
    }
    return node;
}

static struct node *parse_wildcard(struct query_parser *p, const struct field *tag, unsigned how)
{
    const bool is_parameter = scanner_take(&p->s, "'$");
    const struct bytes text = is_parameter ? parse_parameter(p) : scanner_quoted(&p->s);
    struct node *node = word_new(p, tag, text_converted(p->s.job, text, how));

    if (is_parameter) {
        scanner_expect(&p->s, "'");
    }
    if (node != nullptr) {
        add_text_to_pattern(p, node, true);
    }
    return node;
}

static struct node *phrase_of(struct query_parser *p, struct bytes text)
{
    node_array nodes = {};
    struct bytes word;

    for (size_t at = 0; text_next_word(p->s.job, text, &at, &word);) {
        word = text_converted(p->s.job, word, TEXT_FOLD | TEXT_UNESCAPE);
        if (names_get(p->query->stop_words, word) == nullptr) {
            node_add(p, &nodes, word_new(p, nullptr, word));
        }
    }
    if (nodes.n == 0) {
        return text.n == 0 ? word_new(p, nullptr, text) : node_new(p, NODE_OR);
    }
    struct node *node = node_combine(p, NODE_AND, nodes);

    if (node != nullptr) {
        node->slop = 0;
        node->is_in_order = true;
    }
    return node;
}

/* Blanks at the end do not belong to a tag, unless they are escaped. */
static struct bytes parse_bare_tag(struct scanner *s)
{
    const struct bytes all = scanner_until(s, "{|}*");
    size_t n = 0;

    for (size_t i = 0; i < lesser(all.n, 4 * (size_t)TEXT_WORD_MAX); i++) {
        const bool is_escape = all.p[i] == '\\' && i + 1 < all.n;

        i += is_escape;
        n = is_escape || all.p[i] != ' ' ? i + 1 : n;
    }
    if (n == 0) {
        scanner_refuse(s);
    }
    return (struct bytes){all.p, n};
}

static bool take_star(struct scanner *s)
{
    return scanner_next(s) == '*' && scanner_take(s, "*");
}

struct node *parse_term(struct query_parser *p, const struct field *tag)
{
    struct scanner *s = &p->s;
    const unsigned how = tag != nullptr && (tag->flags & FIELD_CASE_SENSITIVE) != 0 ? 0 : TEXT_FOLD;

    if (scanner_sees(s, "w'") && p->query->dialect > 1 && scanner_take(s, "w")) {
        return parse_wildcard(p, tag, how);
    }
    const bool is_suffix = take_star(s);
    const int c = scanner_peek(s);
    const bool is_quoted = c == '"' || (c == '\'' && p->query->dialect > 1);
    struct bytes text;

    if (is_quoted) {
        text = scanner_quoted(s);
        if (tag == nullptr && !is_suffix && scanner_next(s) != '*') {
            return phrase_of(p, text);
        }
        text = text_converted(s->job, text, how | TEXT_UNESCAPE);
    } else if (tag != nullptr && c != '$') {
        text = text_converted(s->job, parse_bare_tag(s), how | TEXT_UNESCAPE);
    } else {
        text = parse_value(p, how);
    }
    const bool is_prefix = take_star(s), is_plain = tag == nullptr && !is_suffix && !is_prefix;

    if (is_plain && c != '$' && names_get(p->query->stop_words, text) != nullptr) {
        return nullptr;
    }
    struct node *node = word_new(p, tag, text);

    if (node != nullptr && (is_suffix || is_prefix)) {
        if (is_suffix) {
            add_character(p, node, PATTERN_ANY_TEXT);
        }
        add_text_to_pattern(p, node, false);
        if (is_prefix) {
            add_character(p, node, PATTERN_ANY_TEXT);
        }
    } else if (node != nullptr) {
        node->is_stemmed = is_plain && !p->query->is_verbatim;
    }
    return node;
}

static double parse_number(struct query_parser *p)
{
    const double sign = scanner_sees(&p->s, "-$") ? -1 : 1;
    double number = 0;

    if (!scanner_take(&p->s, "$") && !scanner_take(&p->s, "-$") && !scanner_take(&p->s, "+$")) {
        return scanner_number(&p->s);
    }
    const struct bytes value = parse_parameter(p);

    if (!number_to_double(value, &number)) {
        JOB_REFUSE(p->s.job, "the parameter `%.*s` is not a number", WORD_QUOTE(value));
    }
    return sign * number;
}

/* The next number in this direction. If there is none it is NaN, which is in no range. */
static double beyond(double number, double direction)
{
    return number == direction ? (double)NAN : nextafter(number, direction);
}

static struct node *numbers_new(struct query_parser *p, const struct field *f, double min,
                                double max)
{
    struct node *node = node_new(p, NODE_NUMBERS);

    expect_type(p, f, FIELD_NUMERIC);
    if (node != nullptr) {
        node->field = f;
        node->min = min;
        node->max = max;
    }
    return node;
}

struct node *parse_comparison(struct query_parser *p, const struct field *f)
{
    struct scanner *s = &p->s;
    node_array equal = {};

    if (scanner_take(s, ">")) {
        const double min =
            scanner_take(s, "=") ? parse_number(p) : beyond(parse_number(p), HUGE_VAL);

        return numbers_new(p, f, min, HUGE_VAL);
    }
    if (scanner_take(s, "<")) {
        const double max =
            scanner_take(s, "=") ? parse_number(p) : beyond(parse_number(p), -HUGE_VAL);

        return numbers_new(p, f, -HUGE_VAL, max);
    }
    const bool is_negated = scanner_take(s, "!=");

    if (!is_negated) {
        scanner_expect(s, "==");
    }
    const double number = parse_number(p);

    node_add(p, &equal, numbers_new(p, f, number, number));
    return node_combine(p, is_negated ? NODE_NOT : NODE_AND, equal);
}

static struct vector_clause *parse_vector(struct query_parser *p, const struct field *f)
{
    struct job *job = p->s.job;

    expect_type(p, f, FIELD_VECTOR);
    scanner_expect(&p->s, "$");
    struct bytes binary = parse_parameter(p);
    const double *vector = vector_read(job, f, (span_array){&binary, 1, 1}, false);

    if (vector == nullptr) {
        JOB_REFUSE(job,
                   "the query's vector must be %zu finite numbers in %zu bytes; it has %zu bytes",
                   f->dimensions, vector_size(f), binary.n);
    }
    struct vector_clause *clause = job_take(job, 1, sizeof(*clause));

    if (clause != nullptr) {
        *clause = (struct vector_clause){.field = f, .vector = vector, .radius = HUGE_VAL};
        ARRAY_ADD(job, &p->query->clauses, clause);
    }
    return clause;
}

static void expect_keyword(struct query_parser *p, const char *keyword)
{
    const struct bytes word = scanner_word(&p->s);

    if (!word_is(word, keyword)) {
        JOB_REFUSE(p->s.job, "Syntax error: `%.*s` is not supported here", WORD_QUOTE(word));
    }
}

struct node *parse_range(struct query_parser *p, const struct field *f)
{
    struct scanner *s = &p->s;

    if (f->type != FIELD_GEO && f->type != FIELD_VECTOR) {
        const double min =
            scanner_take(s, "(") ? beyond(parse_number(p), HUGE_VAL) : parse_number(p);

        if (!scanner_take(s, ",") && scanner_sees(s, "]")) {
            return numbers_new(p, f, min, min);
        }
        return numbers_new(
            p, f, min, scanner_take(s, "(") ? beyond(parse_number(p), -HUGE_VAL) : parse_number(p));
    }
    struct node *node = node_new(p, f->type == FIELD_GEO ? NODE_AREA : NODE_RANGE);

    if (node == nullptr) {
        return nullptr;
    }
    node->field = f;
    if (f->type == FIELD_VECTOR) {
        expect_keyword(p, "vector_range");
        const double radius = parse_number(p);

        if ((node->clause = parse_vector(p, f)) != nullptr) {
            node->clause->radius = radius;
        }
        return node;
    }
    node->area.centre.longitude = parse_number(p);
    node->area.centre.latitude = parse_number(p);
    const double radius = parse_number(p), unit = metres_of_unit(parse_value(p, 0));

    node->area.radius = radius * unit;
    if (!point_is_valid(node->area.centre) || radius < 0 || unit == 0) {
        JOB_REFUSE(s->job, "a circle is a longitude, a latitude, a radius, and m, km, mi or ft");
    }
    return node;
}

static void set_vector_attribute(struct query_parser *p, struct vector_clause *clause,
                                 struct bytes name, struct bytes value)
{
    /* These tune approximate searches. An exact one has nothing to tune. */
    static const char *const hints[] = {"EF_RUNTIME",
                                        "EPSILON",
                                        "HYBRID_POLICY",
                                        "BATCH_SIZE",
                                        "SEARCH_WINDOW_SIZE",
                                        "SHARD_K_RATIO",
                                        "USE_SEARCH_HISTORY",
                                        "SEARCH_BUFFER_CAPACITY",
                                        nullptr};

    if (clause != nullptr && (word_is(name, "as") || word_is(name, "yield_distance_as"))) {
        clause->name = value;
    } else if (clause == nullptr || hints[keyword_index(name, hints)] == nullptr) {
        JOB_REFUSE(p->s.job, "the attribute `%.*s` is not supported here", WORD_QUOTE(name));
    }
}

void parse_attributes(struct query_parser *p, struct node *node)
{
    static const char *const truths[] = {"false", "true", nullptr};

    while (scanner_take(&p->s, "$")) {
        const struct bytes name = scanner_name(&p->s);

        scanner_expect(&p->s, ":");
        const struct bytes value = parse_value(p, 0);
        struct arguments a = {p->s.job, &value, 1, name};

        if (node != nullptr && word_is(name, "weight")) {
            node->weight *= arguments_number(&a, 0, (double)FLT_MAX);
            node->is_constant = node->is_constant || !node->is_scored;
            node->is_scored = true;
        } else if (node != nullptr && word_is(name, "slop")) {
            node->slop = word_is(value, "-1") ? UINT64_MAX : arguments_count(&a);
        } else if (node != nullptr && word_is(name, "inorder")) {
            node->is_in_order = arguments_choice(&a, truths) == 1;
        } else if (!word_is(name, "phonetic") || !word_is(value, "false")) {
            set_vector_attribute(p, node != nullptr ? node->clause : p->query->knn, name, value);
        }
        scanner_take(&p->s, ";");
    }
    scanner_expect(&p->s, "}");
}

void parse_knn(struct query_parser *p)
{
    expect_keyword(p, "knn");
    const struct bytes word = parse_value(p, 0);
    const uint64_t count = arguments_count(&(struct arguments){p->s.job, &word, 1, word_of("KNN")});

    scanner_expect(&p->s, "@");
    const struct field *f = query_field(p, scanner_name(&p->s));
    struct vector_clause *knn = p->query->knn = parse_vector(p, f);

    if (knn != nullptr) {
        knn->count = count;
        knn->name =
            job_join(p->s.job, (struct bytes[]){word_of("__"), f->name, word_of("_score")}, 3, "");
    }
    while (!scanner_take(&p->s, "]") && !p->s.job->has_failed) {
        const struct bytes name = scanner_name(&p->s);

        set_vector_attribute(p, knn, name, parse_value(p, 0));
    }
}
