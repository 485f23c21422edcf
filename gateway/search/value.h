// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_VALUE_H
#define GATEWAY_SEARCH_VALUE_H

/* The values of the records that a search sorts, groups and returns. */

#include "gateway/resp/number.h"
#include "gateway/search/job.h"

/* A record leaves out an absent value, and shows a null. Otherwise both mean the same. */
enum value_kind : uint8_t { VALUE_ABSENT, VALUE_NULL, VALUE_NUMBER, VALUE_TEXT, VALUE_LIST };

struct value {
    enum value_kind kind;
    bool is_stored; /* A stored number is shown with all its digits, and a computed one with 12. */
    double number;
    union {
        struct bytes text; /* also of a number, if its spelling is known */
        struct {
            const struct value *items;
            size_t n;
        };
    };
};

typedef ARRAY(struct value) value_array;

static constexpr struct value NULL_VALUE = {.kind = VALUE_NULL};

static inline struct value value_of_number(double number)
{
    return (struct value){.kind = VALUE_NUMBER, .number = number};
}

static inline struct value value_of_text(struct bytes text)
{
    return (struct value){.kind = VALUE_TEXT, .text = text};
}

static inline struct value value_of_list(value_array list)
{
    return (struct value){.kind = VALUE_LIST, .items = list.items, .n = list.n};
}

static inline bool value_exists(const struct value *v)
{
    return v->kind > VALUE_NULL;
}

bool value_is_true(const struct value *v);
/* A text converts if it spells a number. */
bool value_to_number(const struct value *v, double *ret);
/* For a number or a text. */
struct bytes value_spelling(const struct value *v, uint8_t digits[static NUMBER_DOUBLE_MAX]);
/* A total order: nulls, numbers, NaN, texts, lists. */
int value_compare(struct job *job, const struct value *a, const struct value *b);
struct value value_copy(struct job *job, const struct value *v);

#endif
