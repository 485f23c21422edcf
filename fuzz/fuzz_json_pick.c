// SPDX-License-Identifier: Apache-2.0
/* The library's JSON parser against jansson: both take the same objects, with the same strings. */
#include "common/check.h"
#include "trusted/https/json_pick.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool has_zero(const json_t *string)
{
    return json_is_string(string) && strlen(json_string_value(string)) < json_string_length(string);
}

static bool is_same(const char *ours, const json_t *theirs)
{
    return ours == NULL ? !json_is_string(theirs)
                        : json_is_string(theirs) && strcmp(ours, json_string_value(theirs)) == 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *outer, *inner;
    const struct json_pick picks[] = {{NULL, "a", &outer}, {"b", "c", &inner}};
    json_error_t error;
    json_t *object =
        json_loadb((const char *)data, size, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);
    const json_t *a = json_object_get(object, "a");
    const json_t *c = json_object_get(json_object_get(object, "b"), "c");
    size_t brackets_n = 0;

    for (size_t i = 0; i < size; i++) {
        brackets_n += data[i] == '{' || data[i] == '[';
    }
    if (json_pick((struct bytes){data, size}, picks, 2) != OK) {
        /* jansson overlooks a zero byte behind a number or a word. */
        CHECK(!json_is_object(object) || has_zero(a) || has_zero(c) ||
              brackets_n > JSON_PICK_DEPTH_MAX || memchr(data, '\0', size) != NULL);
    } else if (object != NULL) {
        CHECK(json_is_object(object) && is_same(outer, a) && is_same(inner, c));
    } else {
        const enum json_error_code code = json_error_code(&error);

        CHECK(code == json_error_invalid_utf8 || code == json_error_numeric_overflow ||
              code == json_error_duplicate_key || code == json_error_null_byte_in_key);
    }
    free(outer);
    free(inner);
    json_decref(object);
    return 0;
}
