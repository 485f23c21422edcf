// SPDX-License-Identifier: Apache-2.0
#ifndef OS_JSON_FIELD_H
#define OS_JSON_FIELD_H

/* Members of a JSON object that another release may have left out: those read as 0, "" or false. */

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

static inline int64_t field_number(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

/* A negative number reads as 0, too. */
static inline uint64_t field_unsigned(const json_t *object, const char *name)
{
    int64_t n = field_number(object, name);

    return n < 0 ? 0 : (uint64_t)n;
}

static inline void field_set_unsigned(json_t *object, const char *name, uint64_t n)
{
    (void)json_object_set_new(object, name, json_integer((json_int_t)n));
}

static inline const char *field_text(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));

    return text == NULL ? "" : text;
}

static inline bool field_flag(const json_t *object, const char *name)
{
    return json_is_true(json_object_get(object, name));
}

static inline bool field_is(const json_t *object, const char *name, const char *text)
{
    return strcmp(field_text(object, name), text) == 0;
}

#endif
