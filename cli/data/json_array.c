// SPDX-License-Identifier: Apache-2.0
#include "cli/data/json_array.h"

static bool is_space(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r' || byte == '\n';
}

static enum json_array_byte step_between(struct json_array *a, uint8_t byte)
{
    const bool expects_object = a->state == JSON_ARRAY_OPENED || a->state == JSON_ARRAY_AFTER_COMMA;

    if (byte == '{' && expects_object) {
        a->state = JSON_ARRAY_AFTER_OBJECT;
        a->depth = 1;
        return JSON_ARRAY_INSIDE;
    }
    if (byte == '[' && a->state == JSON_ARRAY_OUTSIDE) {
        a->state = JSON_ARRAY_OPENED;
    } else if (byte == ',' && a->state == JSON_ARRAY_AFTER_OBJECT) {
        a->state = JSON_ARRAY_AFTER_COMMA;
    } else if (byte == ']' && a->state != JSON_ARRAY_OUTSIDE) {
        a->state = JSON_ARRAY_OUTSIDE;
    } else if (!is_space(byte)) {
        return JSON_ARRAY_WRONG;
    }
    return JSON_ARRAY_BETWEEN;
}

enum json_array_byte json_array_step(struct json_array *a, uint8_t byte)
{
    if (a->depth == 0) {
        return step_between(a, byte);
    }
    if (a->is_escaped) {
        a->is_escaped = false;
    } else if (a->is_in_string) {
        a->is_escaped = byte == '\\';
        a->is_in_string = byte != '"';
    } else if (byte == '"') {
        a->is_in_string = true;
    } else if (byte == '{') {
        a->depth++;
    } else if (byte == '}') {
        a->depth--;
    }
    return a->depth == 0 ? JSON_ARRAY_LAST : JSON_ARRAY_INSIDE;
}

bool json_array_begins(const uint8_t *p, size_t n)
{
    struct json_array a = {0};

    for (size_t i = 0; i < n; i++) {
        const bool is_opened = a.state == JSON_ARRAY_OPENED;

        if (json_array_step(&a, p[i]) == JSON_ARRAY_WRONG) {
            return false;
        }
        if (is_opened && a.state != JSON_ARRAY_OPENED) {
            return true;
        }
    }
    return false;
}
