// SPDX-License-Identifier: Apache-2.0
/* Follows a path through the text of a document, depth first, and allocates nothing. The functions
 * that report matches return false when the search is to end. */
#include "gateway/json/path_nodes.h"

/* `..` recurses as deep as the document nests, and only a forged document reaches this bound. */
enum { DESCENTS_MAX = 2 * JSON_DEPTH_MAX, NODE_STEPS = 8 };

struct search {
    const struct json_path *path;
    struct bytes document;
    struct work *work;
    unsigned descents;
    /* A filter would otherwise look for its operands from the root again for each element. */
    struct remembered {
        bool is_known;
        size_t matches_n; /* It counts up to 2. */
        struct bytes value;
    } operands[REMEMBERED_OPERANDS];
};

struct visitor {
    bool (*visit)(void *context, const struct json_item *match);
    void *context;
};

static bool follow(struct search *s, uint32_t step, const struct json_item *item, struct visitor v);

/* ---- filters ---- */

static bool remember(void *context, const struct json_item *match)
{
    struct remembered *r = context;

    r->value = match->value;
    return ++r->matches_n < 2;
}

static bool visit_operand(struct search *s, const struct node *operand, struct bytes current,
                          struct visitor v)
{
    const struct json_item root = {.value = s->document};

    if (operand->kind == NODE_LITERAL) {
        return v.visit(v.context, &(struct json_item){.value = path_text(s->path, operand)});
    }
    if (operand->kind == NODE_FROM_CURRENT) {
        return follow(s, operand->child, &(struct json_item){.value = current}, v);
    }
    if (operand->number < REMEMBERED_OPERANDS) {
        struct remembered *r = &s->operands[operand->number];

        if (!r->is_known) {
            (void)follow(s, operand->child, &root, (struct visitor){remember, r});
            r->is_known = true;
        }
        if (r->matches_n < 2) {
            return r->matches_n == 0 || v.visit(v.context, &(struct json_item){.value = r->value});
        }
    }
    return follow(s, operand->child, &root, v);
}

/* A comparison holds if it does for any pair of the values of its operands. */
struct comparison {
    struct search *search;
    const struct node *right;
    unsigned orders;
    struct bytes current, left_value;
};

static bool fails_for_pair(void *context, const struct json_item *right)
{
    const struct comparison *c = context;

    return (json_compare(c->left_value, right->value, c->search->work) & c->orders) == 0;
}

static bool fails_for_left_value(void *context, const struct json_item *left)
{
    struct comparison *c = context;

    c->left_value = left->value;
    return visit_operand(c->search, c->right, c->current, (struct visitor){fails_for_pair, c});
}

static bool end_search(void *, const struct json_item *)
{
    return false;
}

static bool holds(struct search *s, const struct node *condition, struct bytes current)
{
    const struct node *first = path_node(s->path, condition->child);

    if (!work_spend(s->work, NODE_STEPS)) {
        return false;
    }
    if (condition->kind == NODE_NOT) {
        return !holds(s, first, current);
    }
    if (condition->kind == NODE_EXISTS) {
        return !visit_operand(s, first, current, (struct visitor){.visit = end_search});
    }
    if (condition->kind == NODE_COMPARISON) {
        struct comparison c = {s, path_node(s->path, first->next), condition->orders,
                               .current = current};

        return !visit_operand(s, first, current, (struct visitor){fails_for_left_value, &c});
    }
    for (uint32_t i = condition->child; i != 0; i = path_node(s->path, i)->next) {
        if (holds(s, path_node(s->path, i), current) == (condition->kind == NODE_ANY)) {
            return condition->kind == NODE_ANY;
        }
    }
    return condition->kind == NODE_ALL;
}

/* ---- selectors ---- */

static bool select_range(struct search *s, const struct node *selector, struct bytes array,
                         uint32_t next_step, struct visitor v)
{
    struct json_items items = json_items_of(array, s->work);
    int64_t start = selector->range.start, end = selector->range.end;
    struct json_item item;

    if (start < 0 || end < 0) {
        const int64_t n = (int64_t)json_count_items(array, s->work);

        start += start < 0 ? n : 0;
        end += end < 0 ? n : 0;
    }
    if (selector->kind == NODE_INDEX) {
        end = start < INT64_MAX ? start + 1 : 0;
    }
    start = start < 0 ? 0 : start;
    for (int64_t i = 0; i < end && json_items_next(&items, &item); i++) {
        if (i >= start && (i - start) % selector->range.step == 0 &&
            !follow(s, next_step, &item, v)) {
            return false;
        }
    }
    return true;
}

static bool select_items(struct search *s, const struct node *selector, struct bytes value,
                         uint32_t next_step, struct visitor v)
{
    struct json_items items = json_items_of(value, s->work);

    if (selector->kind == NODE_INDEX || selector->kind == NODE_SLICE) {
        return items.has_names || select_range(s, selector, value, next_step, v);
    }
    if (selector->kind == NODE_NAME && !items.has_names) {
        return true;
    }
    for (struct json_item item; json_items_next(&items, &item);) {
        if (selector->kind == NODE_NAME) {
            if (bytes_equal(item.name, path_text(s->path, selector))) {
                return follow(s, next_step, &item, v);
            }
        } else if ((selector->kind == NODE_WILDCARD ||
                    holds(s, path_node(s->path, selector->child), item.value)) &&
                   !follow(s, next_step, &item, v)) {
            return false;
        }
    }
    return true;
}

static bool descend(struct search *s, uint32_t step, struct bytes value, struct visitor v)
{
    struct json_items items = json_items_of(value, s->work);
    bool goes_on = true;

    s->descents++;
    for (struct json_item item;
         goes_on && s->descents <= DESCENTS_MAX && json_items_next(&items, &item);) {
        goes_on = follow(s, step, &item, v);
    }
    s->descents--;
    return goes_on;
}

/* Applies this step and those behind it. */
static bool follow(struct search *s, uint32_t step, const struct json_item *item, struct visitor v)
{
    const struct node *node = path_node(s->path, step);

    if (!work_spend(s->work, NODE_STEPS)) {
        return false;
    }
    if (step == 0) {
        return v.visit(v.context, item);
    }
    for (uint32_t i = node->child; i != 0; i = path_node(s->path, i)->next) {
        if (!work_spend(s->work, NODE_STEPS) ||
            !select_items(s, path_node(s->path, i), item->value, node->next, v)) {
            return false;
        }
    }
    return node->kind != NODE_DESCENT || descend(s, step, item->value, v);
}

/* ---- searches ---- */

static void search_document(const struct json_path *path, struct bytes document, struct work *work,
                            struct visitor v)
{
    struct search s = {.path = path, .document = document, .work = work};

    (void)follow(&s, path_node(path, 0)->child, &(struct json_item){.value = document}, v);
}

struct callback {
    json_found *found;
    void *context;
};

static bool call_back(void *context, const struct json_item *match)
{
    const struct callback *c = context;

    return c->found(c->context, match->value);
}

bool json_path_find(const struct json_path *path, struct bytes document, struct work *work,
                    json_found *found, void *context)
{
    search_document(path, document, work,
                    (struct visitor){call_back, &(struct callback){found, context}});
    return !work->has_stopped;
}

static bool append_match(void *context, const struct json_item *match)
{
    struct buffer *to = context;

    buffer_append(to, (struct bytes){(const uint8_t *)match, sizeof(*match)});
    return !to->memory->failed;
}

void json_path_collect(const struct json_path *path, struct bytes document, struct work *work,
                       struct buffer *to)
{
    search_document(path, document, work, (struct visitor){append_match, to});
}

bool json_path_is_singular(const struct json_path *path)
{
    for (uint32_t i = path_node(path, 0)->child; i != 0; i = path_node(path, i)->next) {
        const struct node *step = path_node(path, i), *selector = path_node(path, step->child);

        if (step->kind != NODE_STEP || selector->next != 0 ||
            (selector->kind != NODE_NAME && selector->kind != NODE_INDEX)) {
            return false;
        }
    }
    return true;
}

struct json_item json_path_parent(const struct json_path *path, struct bytes document,
                                  struct work *work)
{
    struct search s = {.path = path, .document = document, .work = work};
    const struct node *step = path_node(path, path_node(path, 0)->child), *last;
    struct bytes value = document;

    for (; step->next != 0; step = path_node(path, step->next)) {
        struct remembered match = {};

        (void)select_items(&s, path_node(path, step->child), value, 0,
                           (struct visitor){remember, &match});
        value = match.value;
    }
    last = path_node(path, step->child);
    return (struct json_item){last->kind == NODE_NAME ? path_text(path, last) : (struct bytes){},
                              value};
}
