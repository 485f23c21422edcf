// SPDX-License-Identifier: Apache-2.0
/* Parses a path by recursive descent. After a failure the functions return 0, and loops end. */
#include "gateway/json/parse.h"
#include "gateway/json/path_nodes.h"
#include "gateway/resp/word.h"

#include <stdcountof.h>

struct parser {
    struct json_path *path;
    struct bytes text;
    size_t at;
    uint32_t depth, depth_max;
    unsigned root_operands_n;
    struct reply *error;
    bool has_replied, is_limit;
};

struct node_list {
    uint32_t first, last;
};

static uint32_t parse_alternatives(struct parser *p);
static uint32_t parse_steps(struct parser *p, bool begins_with_name);

static bool is_good(const struct parser *p)
{
    return !p->has_replied && !p->path->nodes.memory->failed;
}

static uint32_t fail(struct parser *p, const char *problem)
{
    if (is_good(p)) {
        reply_error(p->error, "ERR Error occurred at position %zu of the path, %s", p->at, problem);
        p->has_replied = true;
    }
    return 0;
}

/* For what Redis has, and Avocado lacks. */
static uint32_t refuse(struct parser *p, const char *problem)
{
    p->is_limit |= is_good(p);
    return fail(p, problem);
}

/* Each step, parenthesis and negation makes a search recurse. */
static bool descend(struct parser *p)
{
    if (++p->depth > p->depth_max && is_good(p)) {
        json_refuse_depth(p->depth_max, p->error);
        p->has_replied = p->is_limit = true;
    }
    return is_good(p);
}

static uint32_t add_node(struct parser *p, struct node node)
{
    struct buffer *nodes = &p->path->nodes;

    buffer_append(nodes, (struct bytes){(const uint8_t *)&node, sizeof(node)});
    return is_good(p) ? (uint32_t)(buffer_length(nodes) / sizeof(node) - 1) : 0;
}

static void add_to_list(const struct parser *p, struct node_list *list, uint32_t node)
{
    if (list->first == 0) {
        list->first = node;
    } else {
        path_node(p->path, list->last)->next = node;
    }
    list->last = node;
}

/* ---- tokens ---- */

static struct bytes rest_of(const struct parser *p)
{
    return (struct bytes){p->text.p + p->at, p->text.n - p->at};
}

static bool sees_one_of(const struct parser *p, const char *bytes)
{
    const struct bytes set = word_of(bytes);

    return p->at < p->text.n && memchr(set.p, p->text.p[p->at], set.n) != nullptr;
}

static bool take(struct parser *p, const char *token)
{
    const bool is_there = is_good(p) && word_has_prefix(rest_of(p), word_of(token));

    p->at += is_there ? strlen(token) : 0;
    return is_there;
}

static void skip_spaces(struct parser *p)
{
    while (sees_one_of(p, " \t\r\n")) {
        p->at++;
    }
}

static bool take_after_spaces(struct parser *p, const char *token)
{
    skip_spaces(p);
    return take(p, token);
}

static struct bytes take_run(struct parser *p, const char *bytes)
{
    const size_t first = p->at;

    while (sees_one_of(p, bytes)) {
        p->at++;
    }
    return (struct bytes){p->text.p + first, p->at - first};
}

static struct bytes take_name(struct parser *p)
{
    const size_t first = p->at;

    while (p->at < p->text.n && !sees_one_of(p, ".[]() \t\r\n,'\"=!<>&|~*")) {
        p->at++;
    }
    if (sees_one_of(p, "(~")) {
        (void)refuse(p, "functions and the operator ~ are not supported");
    }
    return (struct bytes){p->text.p + first, p->at - first};
}

static uint32_t add_text(struct parser *p, enum node_kind kind, struct bytes text, bool is_string)
{
    struct buffer *texts = &p->path->texts;
    const size_t at = buffer_length(texts);

    if (is_string) {
        json_quote(text, texts);
    } else {
        buffer_append(texts, text);
    }
    return add_node(p, (struct node){kind, .text = {at, buffer_length(texts) - at}});
}

/* The parser stands at a single or a double quote. */
static uint32_t parse_string(struct parser *p, enum node_kind kind)
{
    const struct bytes rest = rest_of(p);
    struct buffer characters = {.memory = p->path->texts.memory};
    uint32_t node;
    size_t n = 1;

    while (n < rest.n && rest.p[n] != rest.p[0]) {
        n += rest.p[n] == '\\' ? 2 : 1;
    }
    if (n >= rest.n) {
        return fail(p, "the string has no end");
    }
    p->at += n + 1;
    json_unquote((struct bytes){rest.p, n + 1}, &characters);
    node = add_text(p, kind, buffer_bytes(&characters), true);
    buffer_clear(&characters);
    return node;
}

/* Returns false, and leaves the integer as it is, if there is none. */
static bool parse_integer(struct parser *p, int64_t *integer)
{
    skip_spaces(p);
    const struct bytes digits = take_run(p, "-0123456789");

    if (digits.n > 0 && !word_to_integer(digits, integer)) {
        (void)fail(p, "expected an integer");
    }
    return digits.n > 0;
}

/* ---- filters ---- */

static uint32_t parse_operand(struct parser *p)
{
    struct bytes word;
    double number;

    if (take_after_spaces(p, "@")) {
        return add_node(p, (struct node){NODE_FROM_CURRENT, .child = parse_steps(p, false)});
    }
    if (take(p, "$")) {
        const uint32_t steps = parse_steps(p, false);

        return add_node(p, (struct node){NODE_FROM_ROOT, steps, .number = p->root_operands_n++});
    }
    if (sees_one_of(p, "'\"")) {
        return parse_string(p, NODE_LITERAL);
    }
    if (sees_one_of(p, "[{")) {
        return refuse(p, "arrays and objects are not supported as literals");
    }
    word = sees_one_of(p, "-0123456789") ? take_run(p, "+-.0123456789Ee") : take_name(p);
    if (bytes_equal(word, word_of("true")) || bytes_equal(word, word_of("false")) ||
        bytes_equal(word, word_of("null")) || json_read_number(word, &number)) {
        return add_text(p, NODE_LITERAL, word, false);
    }
    return fail(p, "expected a path, a string, a number, true, false or null");
}

static uint32_t parse_comparison(struct parser *p)
{
    static const struct {
        const char *token;
        unsigned orders;
        bool is_negated;
    } operators[] = {
        {"==", JSON_EQUAL, false},
        {"!=", JSON_EQUAL, true},
        {"<=", JSON_LESS | JSON_EQUAL, false},
        {">=", JSON_GREATER | JSON_EQUAL, false},
        {"<", JSON_LESS, false},
        {">", JSON_GREATER, false},
    };
    struct node_list operands = {};

    add_to_list(p, &operands, parse_operand(p));
    for (size_t i = 0; i < countof(operators); i++) {
        if (take_after_spaces(p, operators[i].token)) {
            add_to_list(p, &operands, parse_operand(p));
            const uint32_t node = add_node(
                p, (struct node){NODE_COMPARISON, operands.first, .orders = operators[i].orders});

            return operators[i].is_negated ? add_node(p, (struct node){NODE_NOT, .child = node})
                                           : node;
        }
    }
    return add_node(p, (struct node){NODE_EXISTS, .child = operands.first});
}

static uint32_t parse_condition(struct parser *p)
{
    const uint32_t depth = p->depth;
    uint32_t node = 0;

    if (take_after_spaces(p, "!")) {
        node = descend(p) ? add_node(p, (struct node){NODE_NOT, .child = parse_condition(p)}) : 0;
    } else if (!take(p, "(")) {
        node = parse_comparison(p);
    } else if (descend(p)) {
        node = parse_alternatives(p);
        node = take_after_spaces(p, ")") ? node : fail(p, "expected )");
    }
    p->depth = depth;
    if (take_after_spaces(p, "=~")) {
        return refuse(p, "regular expressions (=~) are not supported");
    }
    /* These bytes begin the operators that later versions of Redis have added. */
    if (sees_one_of(p, "+-*/%aeins")) {
        return refuse(p, "arithmetic and operators such as 'in' and 'size' are not supported");
    }
    return node;
}

static uint32_t parse_conjunction(struct parser *p)
{
    struct node_list conditions = {};

    do {
        add_to_list(p, &conditions, parse_condition(p));
    } while (take_after_spaces(p, "&&"));
    return add_node(p, (struct node){NODE_ALL, .child = conditions.first});
}

static uint32_t parse_alternatives(struct parser *p)
{
    struct node_list conditions = {};

    do {
        add_to_list(p, &conditions, parse_conjunction(p));
    } while (take_after_spaces(p, "||"));
    return add_node(p, (struct node){NODE_ANY, .child = conditions.first});
}

/* ---- steps ---- */

static uint32_t parse_index_or_slice(struct parser *p)
{
    struct node node = {NODE_SLICE, .range = {0, INT64_MAX, 1}};
    const bool has_start = parse_integer(p, &node.range.start);

    if (!take_after_spaces(p, ":")) {
        node.kind = NODE_INDEX;
        return has_start ? add_node(p, node)
                         : fail(p, "expected a name in quotes, an index, a slice, * or a filter");
    }
    (void)parse_integer(p, &node.range.end);
    if (take_after_spaces(p, ":")) {
        (void)parse_integer(p, &node.range.step);
    }
    return node.range.step > 0 ? add_node(p, node) : fail(p, "the step of a slice must be above 0");
}

/* What follows an opening bracket. */
static uint32_t parse_selectors(struct parser *p)
{
    struct node_list selectors = {};

    do {
        uint32_t node;

        if (take_after_spaces(p, "*")) {
            node = add_node(p, (struct node){.kind = NODE_WILDCARD});
        } else if (take(p, "?")) {
            node = add_node(p, (struct node){NODE_FILTER, .child = parse_alternatives(p)});
        } else if (sees_one_of(p, "'\"")) {
            node = parse_string(p, NODE_NAME);
        } else {
            node = parse_index_or_slice(p);
        }
        add_to_list(p, &selectors, node);
    } while (take_after_spaces(p, ","));
    return take(p, "]") ? selectors.first : fail(p, "expected ]");
}

/* What follows the dots of a step, if it has any. */
static uint32_t parse_step(struct parser *p, enum node_kind kind)
{
    uint32_t selectors;

    if (!descend(p)) {
        return 0;
    }
    if (take(p, "[")) {
        selectors = parse_selectors(p);
    } else if (take(p, "*")) {
        selectors = add_node(p, (struct node){.kind = NODE_WILDCARD});
    } else {
        const struct bytes name = take_name(p);

        selectors = name.n > 0 ? add_text(p, NODE_NAME, name, true) : fail(p, "expected a name");
    }
    return add_node(p, (struct node){kind, .child = selectors});
}

static uint32_t parse_steps(struct parser *p, bool begins_with_name)
{
    const uint32_t depth = p->depth;
    struct node_list steps = {};

    if (begins_with_name) {
        add_to_list(p, &steps, parse_step(p, NODE_STEP));
    }
    while (is_good(p) && sees_one_of(p, ".[")) {
        const bool is_descent = take(p, "..");

        if (!is_descent) {
            (void)take(p, ".");
        }
        add_to_list(p, &steps, parse_step(p, is_descent ? NODE_DESCENT : NODE_STEP));
    }
    p->depth = depth;
    return steps.first;
}

static void parse_path(struct parser *p)
{
    const bool is_legacy = json_path_is_legacy(p->text);
    uint32_t steps;

    (void)add_node(p, (struct node){.kind = NODE_FROM_ROOT});
    if (p->text.n > JSON_PATH_MAX) {
        reply_error(p->error, "ERR a path has at most %d bytes", JSON_PATH_MAX);
        p->has_replied = p->is_limit = true;
    }
    if (!is_good(p) || json_path_is_root(p->text)) {
        return;
    }
    p->at = !is_legacy;
    steps = parse_steps(p, is_legacy && !sees_one_of(p, ".["));
    path_node(p->path, 0)->child = steps;
    skip_spaces(p);
    if (p->at < p->text.n) {
        (void)fail(p, "expected . or [; write a name with other signs as [\"name\"]");
    }
}

struct json_path *json_path_read(struct memory *memory, struct bytes text, uint32_t depth_max,
                                 struct reply *error, bool *ret_is_limit)
{
    struct parser p = {.path = memory_take(memory, sizeof(*p.path)),
                       .text = text.n == 0 ? word_of("") : text,
                       .depth_max = depth_max,
                       .error = error};

    *ret_is_limit = false;
    if (p.path == nullptr) {
        return nullptr;
    }
    *p.path = (struct json_path){.nodes.memory = memory, .texts.memory = memory};
    parse_path(&p);
    if (!is_good(&p)) {
        *ret_is_limit = p.is_limit;
        json_path_free(p.path);
        return nullptr;
    }
    return p.path;
}

struct json_path *json_path_parse(struct memory *memory, struct bytes text, uint32_t depth_max,
                                  struct reply *error)
{
    bool is_limit;

    return json_path_read(memory, text, depth_max, error, &is_limit);
}

void json_path_free(struct json_path *path)
{
    if (path != nullptr) {
        buffer_clear(&path->nodes);
        buffer_clear(&path->texts);
        memory_give(path->nodes.memory, path, sizeof(*path));
    }
}
