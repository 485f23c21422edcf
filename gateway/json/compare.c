// SPDX-License-Identifier: Apache-2.0
#include "gateway/json/compare.h"

#include "common/arithmetic.h"
#include "gateway/resp/word.h"

enum { COMPARISON_STEPS = 40 };

static enum json_order compare(struct bytes a, struct bytes b, struct work *work, unsigned depth);

static enum json_order order_of(bool is_less, bool is_greater)
{
    if (is_less) {
        return JSON_LESS;
    }
    return is_greater ? JSON_GREATER : JSON_EQUAL;
}

/* A double cannot tell large integers apart. */
static enum json_order compare_numbers(struct bytes a, struct bytes b)
{
    int64_t whole_a, whole_b;

    if (word_to_integer(a, &whole_a) && word_to_integer(b, &whole_b)) {
        return order_of(whole_a < whole_b, whole_b < whole_a);
    }
    const double x = json_to_double(a), y = json_to_double(b);

    return order_of(x < y, y < x);
}

/* Members mostly have the same order, and then need no search. */
static bool have_equal_items(struct bytes a, struct bytes b, struct work *work, unsigned depth)
{
    struct json_items of_a = json_items_of(a, work), of_b = json_items_of(b, work);
    struct json_item x, y;

    while (json_items_next(&of_a, &x)) {
        if (!json_items_next(&of_b, &y) ||
            (!bytes_equal(x.name, y.name) && !json_find_member(b, x.name, work, &y.value)) ||
            compare(x.value, y.value, work, depth + 1) != JSON_EQUAL) {
            return false;
        }
    }
    return !json_items_next(&of_b, &y);
}

static enum json_order compare(struct bytes a, struct bytes b, struct work *work, unsigned depth)
{
    const enum json_type type = json_type_of(a);
    int order;

    if (!work_spend(work, COMPARISON_STEPS + lesser(a.n, b.n)) || type != json_type_of(b)) {
        return JSON_UNORDERED;
    }
    switch (type) {
    case JSON_NULL:
        return JSON_EQUAL;
    case JSON_BOOLEAN:
        return order_of(a.p[0] < b.p[0], b.p[0] < a.p[0]);
    case JSON_NUMBER:
        return compare_numbers(a, b);
    case JSON_STRING:
        order = json_compare_strings(a, b);
        return order_of(order < 0, 0 < order);
    case JSON_ARRAY:
    case JSON_OBJECT:
        break;
    }
    return bytes_equal(a, b) || (depth < JSON_DEPTH_MAX && have_equal_items(a, b, work, depth))
               ? JSON_EQUAL
               : JSON_UNORDERED;
}

enum json_order json_compare(struct bytes a, struct bytes b, struct work *work)
{
    return compare(a, b, work, 0);
}
