// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_DATA_JSON_ARRAY_H
#define CLI_DATA_JSON_ARRAY_H

/* Finds the objects in JSON arrays without parsing them, so that a file of any size can be read one
 * record at a time. Several arrays may follow each other, as in files that were joined. */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* An all-zero struct is at the start of a file. */
struct json_array {
    enum {
        JSON_ARRAY_OUTSIDE,
        JSON_ARRAY_OPENED,
        JSON_ARRAY_AFTER_COMMA,
        JSON_ARRAY_AFTER_OBJECT
    } state;
    size_t depth; /* of braces; 0: between objects */
    bool is_in_string, is_escaped;
};

enum json_array_byte {
    JSON_ARRAY_BETWEEN, /* It belongs to no object. */
    JSON_ARRAY_INSIDE,
    JSON_ARRAY_LAST, /* It ends an object. */
    JSON_ARRAY_WRONG,
};
enum json_array_byte json_array_step(struct json_array *a, uint8_t byte);

/* Whether a file that begins with these bytes is an array of objects. */
bool json_array_begins(const uint8_t *p, size_t n);

#endif
