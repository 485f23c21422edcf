// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_JSON_TEXT_H
#define GATEWAY_JSON_TEXT_H

/*
 * A JSON value is its compact text, and its parts are spans of that text. Any writer of a key can
 * store any bytes, so these functions stay within their span whatever it holds. Pure.
 *
 * json_parse gives each string one spelling, so equal names and strings have equal bytes.
 */

#include "gateway/json/work.h"

enum json_type { JSON_NULL, JSON_BOOLEAN, JSON_NUMBER, JSON_STRING, JSON_ARRAY, JSON_OBJECT };

enum json_type json_type_of(struct bytes value);
/* Takes the next element of an array. `rest` begins as the array. False: there is none. */
bool json_next_element(struct bytes *rest, struct bytes *ret);
/* Appends the characters of a string, in UTF-8. */
void json_unquote(struct bytes string, struct buffer *to);
/* Returns 0 for what is no number. parse.c defines it, so that the rest needs no yyjson. */
double json_to_double(struct bytes number);

/* An element of an array, or a member of an object. */
struct json_item {
    struct bytes name; /* with its quotes; empty in an array */
    struct bytes value;
};

struct json_items {
    struct bytes rest;
    bool has_names;
    struct work *work;
};

/* A value that is neither an array nor an object has no items. */
struct json_items json_items_of(struct bytes value, struct work *work);
/* Returns false if there is none, or the work has stopped. */
bool json_items_next(struct json_items *items, struct json_item *ret);
size_t json_count_items(struct bytes value, struct work *work);
bool json_find_member(struct bytes object, struct bytes name, struct work *work, struct bytes *ret);
/* How many arrays and objects lie within each other at most. */
size_t json_depth(struct bytes value, struct work *work);

/* What lies between the brackets or quotes. */
static inline struct bytes json_inside(struct bytes value)
{
    return value.n < 2 ? (struct bytes){value.p, 0} : (struct bytes){value.p + 1, value.n - 2};
}

/* Whether it has neither a fraction nor an exponent. */
bool json_is_integer(struct bytes number);

/* Appends the characters as a string, with only those escapes that JSON requires. */
void json_quote(struct bytes characters, struct buffer *to);
/* The number of bytes that json_unquote would append. */
size_t json_unquoted_length(struct bytes string);
/* Orders two strings by their characters. */
int json_compare_strings(struct bytes a, struct bytes b);

struct json_style {
    struct bytes indent, newline, space;
};

/* Appends the value with white space. It ends early once `to` has more than length_max bytes. */
void json_format(struct bytes value, const struct json_style *style, size_t length_max,
                 struct work *work, struct buffer *to);

static inline void json_put_byte(struct buffer *to, uint8_t byte)
{
    uint8_t *p = buffer_extend(to, 1);

    if (p != nullptr) {
        *p = byte;
    }
}

#endif
