// SPDX-License-Identifier: Apache-2.0
/* Finds the parts of a value by scanning its text. Nothing here recurses. */
#include "gateway/json/text.h"

#include "common/arithmetic.h"
#include "gateway/resp/word.h"

enum { ITEM_STEPS = 16, UTF8_MAX = 4 };

/* The characters that have a short escape, and the letters of those. */
static const char escaped_characters[] = "\"\\\b\f\n\r\t", escape_letters[] = "\"\\bfnrt";

static struct bytes from(struct bytes text, size_t at)
{
    return (struct bytes){text.p + at, text.n - at};
}

/* Scans test eight bytes at a time, as one word. */
constexpr uint64_t ONES = UINT64_MAX / 0xff;

static inline uint64_t word_at(const uint8_t *p)
{
    uint64_t word;

    memcpy(&word, p, sizeof(word));
    return word;
}

/* The bound is at most 0x80. */
static inline bool has_byte_below(uint64_t word, uint8_t bound)
{
    return ((word - ONES * bound) & ~word & ONES * 0x80) != 0;
}

static inline bool has_byte(uint64_t word, uint8_t byte)
{
    return has_byte_below(word ^ ONES * byte, 1);
}

enum json_type json_type_of(struct bytes value)
{
    switch (value.n == 0 ? 'n' : value.p[0]) {
    case 'n':
        return JSON_NULL;
    case 't':
    case 'f':
        return JSON_BOOLEAN;
    case '"':
        return JSON_STRING;
    case '[':
        return JSON_ARRAY;
    case '{':
        return JSON_OBJECT;
    default:
        return JSON_NUMBER;
    }
}

bool json_is_integer(struct bytes number)
{
    for (size_t i = 0; i < number.n; i++) {
        if (number.p[i] == '.' || word_lower(number.p[i]) == 'e') {
            return false;
        }
    }
    return true;
}

/* ---- the end of a value ---- */

static bool is_opening(uint8_t byte)
{
    return byte == '[' || byte == '{';
}

static bool is_closing(uint8_t byte)
{
    return byte == ']' || byte == '}';
}

/* The text begins with a quote. */
static size_t measure_string(struct bytes text)
{
    const uint8_t *quote = text.p, *const end = text.p + text.n;

    while ((quote = memchr(quote + 1, '"', (size_t)(end - quote) - 1)) != nullptr) {
        const uint8_t *backslashes = quote;

        while (backslashes[-1] == '\\') {
            backslashes--;
        }
        if ((quote - backslashes) % 2 == 0) {
            return (size_t)(quote - text.p) + 1;
        }
    }
    return text.n;
}

/* Whether eight bytes have no quote and nothing from '@' on, as in an array of numbers. */
static bool are_plain(const uint8_t *p)
{
    const uint64_t word = word_at(p);

    return (word & ONES * 0xc0) == 0 && !has_byte(word, '"');
}

struct extent {
    size_t length, depth;
};

/* The text begins with a bracket. */
static struct extent measure_container(struct bytes text, struct work *work)
{
    size_t at = 1, depth = 1, deepest = 1, counted = 0;

    while (depth > 0 && at < text.n) {
        if (text.p[at] == '"') {
            at += measure_string(from(text, at));
        } else if (is_opening(text.p[at])) {
            deepest = greater(deepest, ++depth);
            at++;
        } else if (text.n - at >= sizeof(uint64_t) && are_plain(text.p + at)) {
            at += sizeof(uint64_t);
        } else {
            depth -= is_closing(text.p[at++]);
        }
        if (at - counted >= WORK_POLL_STEPS) {
            if (!work_spend(work, at - counted)) {
                break;
            }
            counted = at;
        }
    }
    (void)work_spend(work, at - counted);
    return (struct extent){at, deepest};
}

/* Removes the first value from the text. */
static struct bytes take_value(struct bytes *text, struct work *work)
{
    struct bytes value = {text->p, 0};

    if (text->n > 0 && is_opening(text->p[0])) {
        value.n = measure_container(*text, work).length;
    } else if (text->n > 0 && text->p[0] == '"') {
        value.n = measure_string(*text);
        (void)work_spend(work, value.n);
    } else {
        while (value.n < text->n && text->p[value.n] != ',' && !is_closing(text->p[value.n])) {
            value.n++;
        }
        (void)work_spend(work, value.n);
    }
    *text = from(*text, value.n);
    return value;
}

size_t json_depth(struct bytes value, struct work *work)
{
    return value.n > 0 && is_opening(value.p[0]) ? measure_container(value, work).depth : 0;
}

/* ---- items ---- */

struct json_items json_items_of(struct bytes value, struct work *work)
{
    const enum json_type type = json_type_of(value);

    value.n = type == JSON_ARRAY || type == JSON_OBJECT ? value.n : 0;
    return (struct json_items){value, type == JSON_OBJECT, work};
}

/* Between two calls, the rest begins with the opening bracket or with a comma. */
bool json_items_next(struct json_items *items, struct json_item *ret)
{
    struct bytes rest = items->rest;

    *ret = (struct json_item){};
    if (rest.n == 0 || (rest.p[0] != ',' && !is_opening(rest.p[0]))) {
        return false;
    }
    rest = from(rest, 1);
    if (items->has_names) {
        ret->name = take_value(&rest, items->work);
        if (ret->name.n == 0 || rest.n == 0 || rest.p[0] != ':') {
            return false;
        }
        rest = from(rest, 1);
    }
    ret->value = take_value(&rest, items->work);
    items->rest = rest;
    return work_spend(items->work, ITEM_STEPS) && ret->value.n > 0;
}

bool json_next_element(struct bytes *rest, struct bytes *ret)
{
    struct work unlimited = {.steps_max = UINT64_MAX};
    struct json_items items = {.rest = *rest, .work = &unlimited};
    struct json_item item;
    const bool has_one = json_items_next(&items, &item);

    *rest = items.rest;
    *ret = item.value;
    return has_one;
}

size_t json_count_items(struct bytes value, struct work *work)
{
    struct json_items items = json_items_of(value, work);
    size_t n = 0;

    for (struct json_item item; json_items_next(&items, &item);) {
        n++;
    }
    return n;
}

bool json_find_member(struct bytes object, struct bytes name, struct work *work, struct bytes *ret)
{
    struct json_items items = json_items_of(object, work);

    for (struct json_item item; items.has_names && json_items_next(&items, &item);) {
        if (bytes_equal(item.name, name)) {
            *ret = item.value;
            return true;
        }
    }
    return false;
}

/* ---- strings ---- */

/* How many bytes come before the first one that needs an escape. */
static size_t measure_unescaped(struct bytes text)
{
    size_t at = 0;

    for (; text.n - at >= sizeof(uint64_t); at += sizeof(uint64_t)) {
        const uint64_t word = word_at(text.p + at);

        if (has_byte_below(word, ' ') || has_byte(word, '"') || has_byte(word, '\\')) {
            break;
        }
    }
    while (at < text.n && text.p[at] >= ' ' && text.p[at] != '"' && text.p[at] != '\\') {
        at++;
    }
    return at;
}

static void put_escape(struct buffer *to, uint8_t byte)
{
    const char *known = memchr(escaped_characters, byte, sizeof(escaped_characters) - 1);

    json_put_byte(to, '\\');
    if (known != nullptr) {
        json_put_byte(to, (uint8_t)escape_letters[known - escaped_characters]);
    } else {
        buffer_append(to, word_of(byte < 0x10 ? "u000" : "u001"));
        json_put_byte(to, (uint8_t)"0123456789abcdef"[byte % 0x10]);
    }
}

void json_quote(struct bytes characters, struct buffer *to)
{
    json_put_byte(to, '"');
    for (size_t at = 0; at < characters.n;) {
        const size_t n = measure_unescaped(from(characters, at));

        buffer_append(to, (struct bytes){characters.p + at, n});
        at += n;
        if (at < characters.n) {
            put_escape(to, characters.p[at++]);
        }
    }
    json_put_byte(to, '"');
}

enum { CODE_ESCAPE_LEN = 6 }; /* \uXXXX */

static bool read_code_escape(struct bytes text, uint32_t *ret)
{
    if (text.n < CODE_ESCAPE_LEN || text.p[0] != '\\' || text.p[1] != 'u') {
        return false;
    }
    *ret = 0;
    for (size_t i = 2; i < CODE_ESCAPE_LEN; i++) {
        const uint8_t digit = word_lower(text.p[i]);

        *ret = *ret << 4 | ((digit > '9' ? digit - 'a' + 10U : digit) & 0xfU);
    }
    return true;
}

/* Removes an escape of at least two bytes from the text, and returns its character. */
static uint32_t take_escape(struct bytes *text)
{
    const uint8_t letter = text->p[1];
    uint32_t code, low;

    if (!read_code_escape(*text, &code)) {
        const char *known = memchr(escape_letters, letter, sizeof(escape_letters) - 1);

        *text = from(*text, 2);
        return known == nullptr ? letter : (uint8_t)escaped_characters[known - escape_letters];
    }
    *text = from(*text, CODE_ESCAPE_LEN);
    if (code >> 10 == 0xd800 >> 10 && read_code_escape(*text, &low) && low >> 10 == 0xdc00 >> 10) {
        *text = from(*text, CODE_ESCAPE_LEN);
        return 0x10000 + ((code & 0x3ff) << 10 | (low & 0x3ff));
    }
    return code;
}

static struct bytes encode_utf8(uint32_t code, uint8_t to[static UTF8_MAX])
{
    static const uint8_t leads[UTF8_MAX] = {0, 0xc0, 0xe0, 0xf0};
    const size_t n = 1U + (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);

    for (size_t i = n - 1; i > 0; i--, code >>= 6) {
        to[i] = 0x80 | (code & 0x3f);
    }
    to[0] = (uint8_t)(leads[n - 1] | code);
    return (struct bytes){to, n};
}

/* Removes an escape or the bytes before the next one from a text that is not empty. Returns their
 * characters. */
static struct bytes take_characters(struct bytes *text, uint8_t room[static UTF8_MAX])
{
    if (text->n >= 2 && text->p[0] == '\\') {
        return encode_utf8(take_escape(text), room);
    }
    const uint8_t *escape = memchr(text->p + 1, '\\', text->n - 1);
    const struct bytes plain = {text->p, escape == nullptr ? text->n : (size_t)(escape - text->p)};

    *text = from(*text, plain.n);
    return plain;
}

void json_unquote(struct bytes string, struct buffer *to)
{
    uint8_t room[UTF8_MAX];

    for (struct bytes rest = json_inside(string); rest.n > 0;) {
        buffer_append(to, take_characters(&rest, room));
    }
}

size_t json_unquoted_length(struct bytes string)
{
    uint8_t room[UTF8_MAX];
    size_t n = 0;

    for (struct bytes rest = json_inside(string); rest.n > 0;) {
        n += take_characters(&rest, room).n;
    }
    return n;
}

/* In compact text, each escape stands for one byte. */
static uint32_t take_byte(struct bytes *text)
{
    if (text->n >= 2 && text->p[0] == '\\') {
        return take_escape(text);
    }
    *text = from(*text, 1);
    return text->p[-1];
}

int json_compare_strings(struct bytes a, struct bytes b)
{
    a = json_inside(a);
    b = json_inside(b);
    while (a.n > 0 && b.n > 0) {
        const uint32_t of_a = take_byte(&a), of_b = take_byte(&b);

        if (of_a != of_b) {
            return of_a < of_b ? -1 : 1;
        }
    }
    return (a.n > 0) - (b.n > 0);
}

/* ---- white space ---- */

static void begin_line(const struct json_style *style, size_t depth, size_t length_max,
                       struct buffer *to)
{
    buffer_append(to, style->newline);
    for (size_t i = 0; i < depth && style->indent.n > 0 && buffer_length(to) <= length_max; i++) {
        buffer_append(to, style->indent);
    }
}

void json_format(struct bytes value, const struct json_style *style, size_t length_max,
                 struct work *work, struct buffer *to)
{
    size_t depth = 0;

    while (value.n > 0 && buffer_length(to) <= length_max && !to->memory->failed) {
        const uint8_t first = value.p[0];
        const size_t before = buffer_length(to);
        const bool is_empty = is_opening(first) && value.n > 1 && is_closing(value.p[1]);
        const size_t n = first == '"' ? measure_string(value) : 1U + is_empty;

        if (is_closing(first) && depth > 0) {
            begin_line(style, --depth, length_max, to);
        }
        buffer_append(to, (struct bytes){value.p, n});
        value = from(value, n);
        if (first == ':') {
            buffer_append(to, style->space);
        } else if (first == ',' || (is_opening(first) && !is_empty)) {
            depth += first != ',';
            begin_line(style, depth, length_max, to);
        }
        if (!work_spend(work, ITEM_STEPS / 2 + buffer_length(to) - before)) {
            return;
        }
    }
}
