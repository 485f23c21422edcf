// SPDX-License-Identifier: Apache-2.0
#include "sim/check/serial_file.h"

#include "sim/grow.h"

#include <stdio.h>
#include <string.h>

void serial_file_init(struct serial_file *f)
{
    *f = (struct serial_file){.lists = serial_lists_new(), .keys = json_object()};
}

void serial_file_fini(struct serial_file *f)
{
    serial_lists_free(f->lists);
    json_decref(f->keys);
}

static bool is_text(const json_t *value, const char *text)
{
    return json_is_string(value) && strcmp(json_string_value(value), text) == 0;
}

static uint32_t number_of_key(struct serial_file *f, const json_t *key)
{
    const char *text = json_string_value(key);
    char digits[24];
    json_t *number;

    if (text == NULL) {
        (void)snprintf(digits, sizeof(digits), "%" JSON_INTEGER_FORMAT, json_integer_value(key));
        text = digits;
    }
    number = json_object_get(f->keys, text);
    if (number == NULL) {
        char *printable = json_dumps(key, JSON_ENCODE_ANY | JSON_ENSURE_ASCII);

        number = json_integer((json_int_t)json_object_size(f->keys));
        CHECK(printable != NULL && json_object_set_new(f->keys, text, number) == 0);
        serial_lists_add_key(f->lists, printable);
        free(printable);
    }
    return (uint32_t)json_integer_value(number);
}

/* `room` takes the list of a read. A null counts as the empty list. */
static bool take_step(struct serial_file *f, const json_t *step, int64_t *room,
                      struct serial_step *ret)
{
    const json_t *key = json_array_get(step, 1), *value = json_array_get(step, 2);

    if (json_array_size(step) != 3 || !(json_is_string(key) || json_is_integer(key))) {
        return false;
    }
    ret->key = number_of_key(f, key);
    if (is_text(json_array_get(step, 0), "append")) {
        ret->kind = SERIAL_APPEND;
        ret->number = json_integer_value(value);
        return json_is_integer(value);
    }
    ret->kind = SERIAL_READ;
    ret->list = room;
    ret->list_n = json_array_size(value);
    for (size_t i = 0; i < ret->list_n; i++) {
        const json_t *element = json_array_get(value, i);

        if (!json_is_integer(element)) {
            return false;
        }
        room[i] = json_integer_value(element);
    }
    return is_text(json_array_get(step, 0), "read") &&
           (json_is_array(value) || json_is_null(value));
}

static bool add_with_steps(struct serial_file *f, struct serial_txn txn, const json_t *array)
{
    size_t n = json_array_size(array), elements_n = 0;
    struct serial_step *steps = zeroed(n, sizeof(*steps));
    bool good = json_is_array(array);
    int64_t *elements;

    for (size_t i = 0; i < n; i++) {
        elements_n += json_array_size(json_array_get(json_array_get(array, i), 2));
    }
    elements = zeroed(elements_n, sizeof(*elements));
    for (size_t i = 0, used = 0; good && i < n; used += steps[i++].list_n) {
        good = take_step(f, json_array_get(array, i), elements + used, &steps[i]);
    }
    if (good) {
        txn.steps = steps;
        txn.steps_n = n;
        serial_lists_add(f->lists, &txn);
    }
    free(elements);
    free(steps);
    return good;
}

static bool take_time(const json_t *line, const char *name, uint64_t *ret)
{
    const json_t *time = json_object_get(line, name);

    *ret = (uint64_t)json_integer_value(time);
    return json_is_integer(time) && json_integer_value(time) >= 0;
}

const char *serial_file_take(struct serial_file *f, const json_t *line, size_t number)
{
    const json_t *status = json_object_get(line, "status");
    struct serial_txn txn = {.name = number, .status = SERIAL_UNKNOWN};

    if (!take_time(line, "invoke_ns", &txn.call)) {
        return "invoke_ns is no whole number of nanoseconds";
    }
    if (is_text(status, "ok")) {
        if (!take_time(line, "return_ns", &txn.ret) || txn.ret < txn.call) {
            return "a transaction that is ok needs a return_ns that is not below its invoke_ns";
        }
        txn.status = SERIAL_OK;
        f->committed_n++;
    } else if (is_text(status, "fail")) {
        txn.status = SERIAL_FAILED;
    } else if (!is_text(status, "unknown")) {
        return "status is none of ok, fail and unknown";
    }
    if (!add_with_steps(f, txn, json_object_get(line, "txn"))) {
        return "txn is no list of [\"append\", KEY, NUMBER] and [\"read\", KEY, [NUMBER, ...]]";
    }
    return NULL;
}
