// SPDX-License-Identifier: Apache-2.0
#include "gateway/json/parse.h"

#include "common/arithmetic.h"
#include "gateway/json/names.h"
#include "gateway/resp/word.h"

#include <yyjson.h>

enum { VALUE_STEPS = 16, FINITE_DIGITS_MAX = 308 };

/* ---- numbers ---- */

bool json_read_number(struct bytes text, double *ret)
{
    /* Clearing this would take longer than reading the number. */
    __attribute__((uninitialized)) char terminated[JSON_NUMBER_MAX + 1];
    yyjson_val number;

    if (text.n == 0 || text.n > JSON_NUMBER_MAX) {
        return false;
    }
    bytes_copy((uint8_t *)terminated, text);
    terminated[text.n] = '\0';
    if (yyjson_read_number(terminated, &number, 0, nullptr, nullptr) != terminated + text.n) {
        return false;
    }
    *ret = yyjson_get_num(&number);
    return true;
}

double json_to_double(struct bytes number)
{
    double value;

    return json_read_number(number, &value) ? value : 0;
}

/* Of the bytes in a number, only 'e' and 'E' have the bit 0x40. */
static bool has_exponent(struct bytes number)
{
    uint64_t all = 0, word;

    if (number.n < sizeof(word)) {
        for (size_t i = 0; i < number.n; i++) {
            all |= number.p[i];
        }
    }
    for (size_t at = 0; number.n >= sizeof(word) && at < number.n; at += sizeof(word)) {
        memcpy(&word, number.p + lesser(at, number.n - sizeof(word)), sizeof(word));
        all |= word;
    }
    return (all & UINT64_C(0x4040404040404040)) != 0;
}

/* ---- memory for yyjson, which frees a block without naming its size ---- */

struct block_head {
    alignas(max_align_t) size_t size;
};

static void *take_block(void *memory, size_t n)
{
    struct block_head *head = memory_take(memory, sizeof(*head) + n);

    if (head == nullptr) {
        return nullptr;
    }
    head->size = sizeof(*head) + n;
    return head + 1;
}

static void give_block(void *memory, void *p)
{
    struct block_head *head = (struct block_head *)p - 1;

    memory_give(memory, head, head->size);
}

static void *resize_block(void *memory, void *p, size_t old_n, size_t n)
{
    void *moved = take_block(memory, n);

    if (moved != nullptr) {
        memcpy(moved, p, lesser(old_n, n));
        give_block(memory, p);
    }
    return moved;
}

/* ---- compact text ---- */

struct printer {
    struct buffer *to;
    struct work *work;
    struct reply *error;
    uint32_t depth_max;
    enum json_outcome outcome;
};

static void print_value(struct printer *p, yyjson_val *value, uint32_t depth);

static bool goes_on(const struct printer *p)
{
    return p->outcome == JSON_PARSED && !p->work->has_stopped && !p->to->memory->failed;
}

static struct bytes bytes_of(yyjson_val *value)
{
    return (struct bytes){(const uint8_t *)unsafe_yyjson_get_str(value),
                          unsafe_yyjson_get_len(value)};
}

static inline void print_string(struct printer *p, yyjson_val *string)
{
    const struct bytes characters = bytes_of(string);
    uint8_t *to;

    if (unsafe_yyjson_get_subtype(string) != YYJSON_SUBTYPE_NOESC) {
        json_quote(characters, p->to);
    } else if ((to = buffer_extend(p->to, characters.n + 2)) != nullptr) {
        to[0] = to[characters.n + 1] = '"';
        bytes_copy(to + 1, characters);
    }
}

/* Redis could not load an export with a number beyond the range of a double. */
static void print_number(struct printer *p, struct bytes number)
{
    double value;

    if (number.n > JSON_NUMBER_MAX) {
        reply_error(p->error, "ERR a number has at most %d bytes", JSON_NUMBER_MAX);
        p->outcome = JSON_OVER_LIMIT;
    } else if ((number.n > FINITE_DIGITS_MAX || has_exponent(number)) &&
               !json_read_number(number, &value)) {
        reply_error(p->error, "ERR number out of range");
        p->outcome = JSON_MALFORMED;
    } else {
        buffer_append(p->to, number);
    }
}

static void print_array(struct printer *p, yyjson_val *array, uint32_t depth)
{
    yyjson_arr_iter elements = yyjson_arr_iter_with(array);

    json_put_byte(p->to, '[');
    for (yyjson_val *e; goes_on(p) && (e = yyjson_arr_iter_next(&elements)) != nullptr;) {
        print_value(p, e, depth);
        if (yyjson_arr_iter_has_next(&elements)) {
            json_put_byte(p->to, ',');
        }
    }
    json_put_byte(p->to, ']');
}

/* Most objects are small, and comparing their names costs less than hashing them. */
static bool may_repeat_names(yyjson_val *object)
{
    enum { COMPARED_MAX = 16 };
    __attribute__((uninitialized)) yyjson_val *names[COMPARED_MAX];
    yyjson_obj_iter members = yyjson_obj_iter_with(object);
    size_t n = 0;

    if (members.max > COMPARED_MAX) {
        return true;
    }
    for (yyjson_val *next; (next = yyjson_obj_iter_next(&members)) != nullptr; names[n++] = next) {
        const struct bytes name = bytes_of(next);

        for (size_t i = 0; i < n; i++) {
            const struct bytes earlier = bytes_of(names[i]);

            /* yyjson ends each string with a zero, so even an empty name has a first byte. */
            if (earlier.n == name.n && earlier.p[0] == name.p[0] && bytes_equal(earlier, name)) {
                return true;
            }
        }
    }
    return false;
}

static void find_last_values(struct printer *p, yyjson_val *object, struct json_names *ret)
{
    yyjson_obj_iter members = yyjson_obj_iter_with(object);

    (void)json_names_init(ret, p->to->memory, p->work, members.max);
    for (yyjson_val *name; goes_on(p) && (name = yyjson_obj_iter_next(&members)) != nullptr;) {
        json_names_add(ret, bytes_of(name))->pointer = yyjson_obj_iter_get_val(name);
    }
}

static void print_object(struct printer *p, yyjson_val *object, uint32_t depth)
{
    yyjson_obj_iter members = yyjson_obj_iter_with(object);
    struct json_names last_values = {};
    bool is_first = true;

    if (may_repeat_names(object)) {
        find_last_values(p, object, &last_values);
    }
    json_put_byte(p->to, '{');
    for (yyjson_val *name; goes_on(p) && (name = yyjson_obj_iter_next(&members)) != nullptr;) {
        yyjson_val *value = yyjson_obj_iter_get_val(name);

        if (last_values.slots != nullptr) {
            struct json_name *slot = json_names_add(&last_values, bytes_of(name));

            value = slot->pointer;
            slot->pointer = nullptr;
        }
        if (value == nullptr) {
            continue;
        }
        if (!is_first) {
            json_put_byte(p->to, ',');
        }
        is_first = false;
        print_string(p, name);
        json_put_byte(p->to, ':');
        print_value(p, value, depth);
    }
    json_put_byte(p->to, '}');
    if (last_values.slots != nullptr) {
        json_names_fini(&last_values);
    }
}

void json_refuse_depth(uint32_t depth_max, struct reply *error)
{
    reply_error(error,
                "ERR recursion limit exceeded: this nests deeper than %u, which is the gateway's "
                "--nesting-depth; nothing was done",
                depth_max);
}

/* `depth` arrays and objects lie around the value. */
static void print_value(struct printer *p, yyjson_val *value, uint32_t depth)
{
    (void)work_spend(p->work, VALUE_STEPS + unsafe_yyjson_get_len(value));
    if (yyjson_is_raw(value)) {
        print_number(p, bytes_of(value));
    } else if (yyjson_is_str(value)) {
        print_string(p, value);
    } else if (yyjson_is_null(value)) {
        buffer_append(p->to, word_of("null"));
    } else if (yyjson_is_bool(value)) {
        buffer_append(p->to, word_of(yyjson_get_bool(value) ? "true" : "false"));
    } else if (depth == p->depth_max) {
        json_refuse_depth(p->depth_max, p->error);
        p->outcome = JSON_OVER_LIMIT;
    } else if (yyjson_is_arr(value)) {
        print_array(p, value, depth + 1);
    } else {
        print_object(p, value, depth + 1);
    }
}

enum json_outcome json_parse(struct bytes text, uint32_t depth_max, struct work *work,
                             struct buffer *to, struct reply *error)
{
    const yyjson_alc allocator = {take_block, resize_block, give_block, to->memory};
    const size_t needed = buffer_length(to) + text.n; /* Compact text is never longer. */
    struct printer p = {to, work, error, depth_max, JSON_PARSED};
    /* Without YYJSON_READ_INSITU, yyjson does not write to the text. */
    char *const input = (char *)(uintptr_t)(text.n == 0 ? word_of("") : text).p;
    yyjson_read_err problem;
    yyjson_doc *parsed;

    if (!work_spend(work, text.n)) {
        return JSON_STOPPED;
    }
    parsed = yyjson_read_opts(input, text.n, YYJSON_READ_NUMBER_AS_RAW, &allocator, &problem);
    if (parsed == nullptr && problem.code == YYJSON_READ_ERROR_MEMORY_ALLOCATION) {
        return JSON_STOPPED;
    }
    if (parsed == nullptr) {
        size_t line = 1, column = 1;

        (void)yyjson_locate_pos(input, text.n, problem.pos, &line, &column, nullptr);
        reply_error(error, "ERR invalid JSON: %s at line %zu column %zu", problem.msg, line,
                    column);
        return JSON_MALFORMED;
    }
    if (to->size > 0 || buffer_resize(to, needed)) {
        print_value(&p, yyjson_doc_get_root(parsed), 0);
    }
    yyjson_doc_free(parsed);
    return p.outcome == JSON_PARSED && !goes_on(&p) ? JSON_STOPPED : p.outcome;
}
