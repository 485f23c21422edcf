// SPDX-License-Identifier: Apache-2.0
#include "gateway/search/value.h"

#include <math.h>

bool value_is_true(const struct value *v)
{
    return v->kind == VALUE_NUMBER ? v->number != 0 : value_exists(v) && v->n > 0;
}

bool value_to_number(const struct value *v, double *ret)
{
    *ret = v->number;
    return v->kind == VALUE_NUMBER || (v->kind == VALUE_TEXT && number_to_double(v->text, ret));
}

struct bytes value_spelling(const struct value *v, uint8_t digits[static NUMBER_DOUBLE_MAX])
{
    if (v->kind == VALUE_TEXT || v->text.n > 0) {
        return v->text;
    }
    if (v->is_stored || isnan(v->number) || v->number == rint(v->number)) {
        return number_from_double(v->number + 0, digits); /* The sum turns -0 into 0. */
    }
    return number_with_digits(v->number, 12, digits);
}

int value_compare(struct job *job, const struct value *a, const struct value *b)
{
    if (a->kind != b->kind || !value_exists(a)) {
        return (int)greater(a->kind, VALUE_NULL) - (int)greater(b->kind, VALUE_NULL);
    }
    if (a->kind == VALUE_NUMBER) {
        if (isunordered(a->number, b->number)) {
            return (isnan(a->number) != 0) - (isnan(b->number) != 0);
        }
        return (a->number > b->number) - (a->number < b->number);
    }
    if (a->kind == VALUE_TEXT) {
        job_spend(job, lesser(a->text.n, b->text.n) / 8);
        return bytes_compare(a->text, b->text);
    }
    for (size_t i = 0; i < a->n && i < b->n && job_spend(job, 10); i++) {
        const int order = value_compare(job, &a->items[i], &b->items[i]);

        if (order != 0) {
            return order;
        }
    }
    return (a->n > b->n) - (a->n < b->n);
}

struct value value_copy(struct job *job, const struct value *v)
{
    struct value copy = *v;

    if (v->kind != VALUE_LIST) {
        copy.text = v->text.n > 0 ? job_copy(job, v->text) : (struct bytes){};
        return copy;
    }
    struct value *items = job_take(job, v->n, sizeof(*items));

    for (size_t i = 0; items != nullptr && i < v->n && job_spend(job, 20); i++) {
        items[i] = value_copy(job, &v->items[i]);
    }
    copy.items = items;
    return copy;
}
