// SPDX-License-Identifier: Apache-2.0
/* Parses the structure of a query: its operators, whose precedence depends on the dialect. */
#include "gateway/search/query.h"

struct node *node_new(struct query_parser *p, enum node_kind kind)
{
    struct node *node = job_take(p->s.job, 1, sizeof(*node));
    const uint32_t index = (uint32_t)p->query->nodes.n;

    if (node != nullptr) {
        *node = (struct node){.kind = kind, .first = index, .index = index, .weight = 1};
        ARRAY_ADD(p->s.job, &p->query->nodes, node);
    }
    if (kind < NODE_AND) {
        scanner_count_term(&p->s);
    }
    return node;
}

void node_add(struct query_parser *p, node_array *nodes, struct node *node)
{
    if (node != nullptr) {
        ARRAY_ADD(p->s.job, nodes, node);
    }
}

struct node *node_combine(struct query_parser *p, enum node_kind kind, node_array nodes)
{
    const bool is_list = kind == NODE_AND || kind == NODE_OR;

    if (nodes.n == 0 || (nodes.n == 1 && is_list)) {
        return nodes.n == 0 ? nullptr : nodes.items[0];
    }
    struct node *node = node_new(p, kind);

    if (node == nullptr) {
        return nullptr;
    }
    node->children = nodes;
    node->first = nodes.items[0]->first;
    node->slop = p->query->slop;
    node->is_in_order = p->query->is_in_order;
    node->is_text = is_list;
    for (size_t i = 0; i < nodes.n; i++) {
        node->is_text = node->is_text && nodes.items[i]->is_text;
        node->is_scored = node->is_scored || (kind != NODE_NOT && nodes.items[i]->is_scored);
    }
    return node;
}

const struct field *query_field(struct query_parser *p, struct bytes name)
{
    const struct field *f = names_get(p->query->schema->fields_by_name, name);

    if (f == nullptr) {
        JOB_REFUSE(p->s.job, "Unknown field `%.*s`", WORD_QUOTE(name));
    } else if ((f->flags & FIELD_NO_INDEX) != 0) {
        JOB_REFUSE(p->s.job, "the field `%.*s` has NOINDEX", WORD_QUOTE(name));
    }
    return f != nullptr ? f : p->query->schema->fields.items[0];
}

void expect_type(struct query_parser *p, const struct field *f, enum field_type type)
{
    if (f->type != type) {
        JOB_REFUSE(p->s.job, "Syntax error: `%.*s` is a %s field, and this needs a %s field",
                   WORD_QUOTE(f->name), field_type_names[f->type], field_type_names[type]);
    }
}

/* Skips punctuation without a meaning, which separates words as it does in documents. */
static int peek_clause(struct query_parser *p)
{
    static const char syntax[] = "()[]{}|:;~*%@$-\"";
    struct scanner *s = &p->s;

    for (;; text_next(s->text, &s->at)) {
        const int c = scanner_peek(s);

        if (c == SCANNER_END || byte_is_among(c, syntax) || text_is_word_at(s->text, s->at) ||
            scanner_sees(s, "=>") || (c == '\'' && p->query->dialect > 1)) {
            return c;
        }
    }
}

static struct node *parse_clause(struct query_parser *p);
static struct node *parse_and(struct query_parser *p, const char *ends);

static struct node *parse_or(struct query_parser *p)
{
    node_array nodes = {};

    do {
        node_add(p, &nodes, p->query->dialect == 1 ? parse_clause(p) : parse_and(p, "|"));
    } while (peek_clause(p) == '|' && scanner_take(&p->s, "|"));
    return node_combine(p, NODE_OR, nodes);
}

/* The list also ends before one of `ends`. */
static struct node *parse_and(struct query_parser *p, const char *ends)
{
    node_array nodes = {};
    int c;

    do {
        node_add(p, &nodes, p->query->dialect == 1 ? parse_or(p) : parse_clause(p));
        c = peek_clause(p);
    } while (c != SCANNER_END && c != ')' && c != '=' && !byte_is_among(c, ends));
    return node_combine(p, NODE_AND, nodes);
}

/* In dialect 1, `|` binds more tightly than a blank. In the later ones it is the other way. */
static struct node *parse_expression(struct query_parser *p)
{
    return p->query->dialect == 1 ? parse_and(p, "") : parse_or(p);
}

static struct node *parse_tags(struct query_parser *p, const struct field *f)
{
    node_array nodes = {};

    expect_type(p, f, FIELD_TAG);
    do {
        node_add(p, &nodes, parse_term(p, f));
    } while (scanner_take(&p->s, "|"));
    scanner_expect(&p->s, "}");
    return node_combine(p, NODE_OR, nodes);
}

/* Reads the further names of `@a|b:`, and the clause that searches these texts. */
static struct node *parse_in_texts(struct query_parser *p, const struct field *f, bool has_colon)
{
    const struct bits outer = p->fields;

    p->fields = bits_new(p->s.job, p->query->schema->fields.n);
    for (;; f = query_field(p, scanner_name(&p->s))) {
        expect_type(p, f, FIELD_TEXT);
        bits_put(p->fields, f->index, bits_has(p->text_fields, f->index));
        if (has_colon || !scanner_take(&p->s, "|")) {
            break;
        }
        scanner_take(&p->s, "@");
    }
    if (!has_colon) {
        scanner_expect(&p->s, ":");
    }
    struct node *node = p->query->dialect == 1 ? parse_or(p) : parse_clause(p);

    p->fields = outer;
    return node;
}

static struct node *parse_field_clause(struct query_parser *p)
{
    const struct field *f = query_field(p, scanner_name(&p->s));

    if (!scanner_take(&p->s, ":")) {
        return scanner_sees(&p->s, "|") ? parse_in_texts(p, f, false) : parse_comparison(p, f);
    }
    if (scanner_take(&p->s, "{")) {
        return parse_tags(p, f);
    }
    if (!scanner_take(&p->s, "[")) {
        return parse_in_texts(p, f, true);
    }
    struct node *node = parse_range(p, f);

    scanner_expect(&p->s, "]");
    return node;
}

/* In dialect 1, the operand reaches over the clauses that follow, up to one of `ends`. */
static struct node *parse_prefixed(struct query_parser *p, enum node_kind kind, const char *ends)
{
    node_array nodes = {};

    node_add(p, &nodes, p->query->dialect == 1 ? parse_and(p, ends) : parse_clause(p));
    return node_combine(p, kind, nodes);
}

static struct node *parse_missing(struct query_parser *p)
{
    struct node *node = node_new(p, NODE_MISSING);

    scanner_expect(&p->s, "@");
    if (node != nullptr) {
        node->field = query_field(p, scanner_name(&p->s));
    }
    scanner_expect(&p->s, ")");
    return node;
}

/* In dialect 1, words that follow each other are one clause. */
static struct node *parse_words(struct query_parser *p)
{
    node_array nodes = {};

    do {
        node_add(p, &nodes, parse_term(p, nullptr));
    } while (p->query->dialect == 1 && peek_clause(p) != SCANNER_END &&
             text_is_word_at(p->s.text, p->s.at) && !scanner_sees(&p->s, "ismissing("));
    return node_combine(p, NODE_AND, nodes);
}

static struct node *parse_bare_clause(struct query_parser *p)
{
    struct scanner *s = &p->s;
    const int c = peek_clause(p);
    const size_t number = c == '-' ? scanner_number_size(s) : 0;

    if (scanner_take(s, "(")) {
        struct node *node = parse_expression(p);

        scanner_expect(s, ")");
        return node;
    }
    if ((number == 0 || text_is_word_at(s->text, s->at + number)) && scanner_take(s, "-")) {
        return parse_prefixed(p, NODE_NOT, "-~\"");
    }
    if (scanner_take(s, "~")) {
        return parse_prefixed(p, NODE_OPTIONAL, "~");
    }
    if (scanner_take(s, "@")) {
        return parse_field_clause(p);
    }
    if (scanner_take(s, "ismissing(") || scanner_take(s, "ISMISSING(")) {
        return parse_missing(p);
    }
    if (c == '*' && !text_is_word_at(s->text, s->at + 1) && !scanner_sees(s, "*$") &&
        !scanner_sees(s, "*\"") && scanner_take(s, "*")) {
        return node_new(p, NODE_EVERYTHING);
    }
    return c == '%' ? parse_fuzzy(p) : parse_words(p);
}

static bool take_arrow(struct query_parser *p, const char *bracket)
{
    struct scanner ahead = p->s;
    const bool is_there = scanner_take(&ahead, "=>") && scanner_take(&ahead, bracket);

    p->s.at = is_there ? ahead.at : p->s.at;
    return is_there;
}

static struct node *parse_clause(struct query_parser *p)
{
    struct node *node = scanner_enter(&p->s) ? parse_bare_clause(p) : nullptr, dropped = {};

    p->s.depth--;
    while (peek_clause(p) == '=' && take_arrow(p, "{")) {
        parse_attributes(p, node != nullptr ? node : &dropped);
    }
    return node;
}

static void expect_end(struct query_parser *p)
{
    if (peek_clause(p) != SCANNER_END) {
        scanner_refuse(&p->s);
    }
}

void query_parse(struct query *q, struct scanner s, const struct range_option *options, size_t n)
{
    const struct bits text_fields = bits_new(s.job, q->schema->fields.n);
    struct query_parser p = {s, q, text_fields, text_fields};
    node_array nodes = {};

    for (size_t i = 0; q->text_fields.n == 0 && i < q->schema->fields.n; i++) {
        const struct field *f = q->schema->fields.items[i];

        bits_put(text_fields, i, f->type == FIELD_TEXT && (f->flags & FIELD_NO_INDEX) == 0);
    }
    while (q->text_fields.n > 0 && arguments_remain(&q->text_fields)) {
        const struct field *f = query_field(&p, arguments_word(&q->text_fields));

        bits_put(text_fields, f->index, f->type == FIELD_TEXT);
    }
    struct node *whole = peek_clause(&p) == SCANNER_END ? nullptr : parse_expression(&p);

    /* A query without anything but stop words matches nothing, as an empty OR does. */
    node_add(&p, &nodes, whole != nullptr ? whole : node_new(&p, NODE_OR));
    if (take_arrow(&p, "[")) {
        parse_knn(&p);
        if (take_arrow(&p, "{")) {
            parse_attributes(&p, nullptr);
        }
    }
    expect_end(&p);
    for (size_t i = 0; i < n && !s.job->has_failed; i++) {
        p.s.text = options[i].range;
        p.s.at = 0;
        node_add(&p, &nodes, parse_range(&p, query_field(&p, options[i].field)));
        expect_end(&p);
    }
    q->root = node_combine(&p, NODE_AND, nodes);
}
