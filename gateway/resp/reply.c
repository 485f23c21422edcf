// SPDX-License-Identifier: Apache-2.0
#include "gateway/resp/reply.h"

#include "common/check.h"
#include "gateway/resp/number.h"
#include "gateway/resp/word.h"

#include <stdarg.h>
#include <stdio.h>

enum { TEXT_MAX = 512, CRLF = 2 };

static uint8_t *put_line(uint8_t *to, struct bytes text)
{
    if (text.n > 0) {
        memcpy(to, text.p, text.n);
    }
    to[text.n] = '\r';
    to[text.n + 1] = '\n';
    return to + text.n + CRLF;
}

/* Returns room for `more` bytes behind the line, or NULL. */
static uint8_t *line(struct reply *r, uint8_t type, struct bytes text, size_t more)
{
    uint8_t *to = buffer_extend(&r->buffer, 1 + text.n + CRLF + more);

    if (to == NULL) {
        return NULL;
    }
    to[0] = type;
    return put_line(to + 1, text);
}

static uint8_t *number_line(struct reply *r, uint8_t type, int64_t value, size_t more)
{
    uint8_t room[WORD_INTEGER_MAX];

    return line(r, type, word_from_integer(value, room), more);
}

/* The text comes from a script, and must not forge a further reply. */
static void foreign_line(struct reply *r, uint8_t type, struct bytes text)
{
    uint8_t *end = line(r, type, text, 0);

    for (size_t i = 0; end != NULL && i < text.n; i++) {
        if (text.p[i] == '\r' || text.p[i] == '\n') {
            (end - CRLF - text.n)[i] = ' ';
        }
    }
}

void reply_error_text(struct reply *r, struct bytes text)
{
    foreign_line(r, '-', text);
}

void reply_status_text(struct reply *r, struct bytes text)
{
    foreign_line(r, '+', text);
}

void reply_status(struct reply *r, const char *status)
{
    (void)line(r, '+', word_of(status), 0);
}

void reply_ok(struct reply *r)
{
    reply_status(r, "OK");
}

void reply_error(struct reply *r, const char *format, ...)
{
    char text[TEXT_MAX];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    for (char *c = text; *c != '\0'; c++) {
        if ((uint8_t)*c < ' ' || *c == 0x7f) {
            *c = ' ';
        }
    }
    (void)line(r, '-', word_of(text), 0);
}

void reply_integer(struct reply *r, int64_t value)
{
    (void)number_line(r, ':', value, 0);
}

void reply_double_text(struct reply *r, struct bytes text)
{
    if (r->resp3) {
        (void)line(r, ',', text, 0);
    } else {
        reply_bulk(r, text);
    }
}

void reply_double(struct reply *r, double value)
{
    uint8_t room[NUMBER_DOUBLE_MAX];

    reply_double_text(r, number_from_double(value, room));
}

void reply_big_number(struct reply *r, struct bytes digits)
{
    if (r->resp3) {
        foreign_line(r, '(', digits);
    } else {
        reply_bulk(r, digits);
    }
}

void reply_bool(struct reply *r, bool value)
{
    if (r->resp3) {
        buffer_append(&r->buffer, word_of(value ? "#t\r\n" : "#f\r\n"));
    } else {
        reply_integer(r, value);
    }
}

enum { SHORT_MAX = 99 };

static size_t short_bulk_size(struct bytes value)
{
    return (value.n >= 10 ? 3U : 2U) + CRLF + value.n + CRLF;
}

/* For short strings, two moves that may overlap cost less than a call. */
static ALWAYS_INLINE uint8_t *put_short_bulk(uint8_t *to, struct bytes value)
{
    *to++ = '$';
    if (value.n >= 10) {
        *to++ = (uint8_t)('0' + (unsigned)value.n / 10);
    }
    to[0] = (uint8_t)('0' + (unsigned)value.n % 10);
    memcpy(to + 1, (const uint8_t[]){'\r', '\n'}, CRLF);
    to += 1 + CRLF;
    if (value.n >= 8 && value.n < 16) {
        memcpy(to, value.p, 8);
        memcpy(to + value.n - 8, value.p + value.n - 8, 8);
    } else {
        bytes_copy(to, value);
    }
    memcpy(to + value.n, (const uint8_t[]){'\r', '\n'}, CRLF);
    return to + value.n + CRLF;
}

void reply_bulk(struct reply *r, struct bytes value)
{
    uint8_t *to = value.n <= SHORT_MAX ? buffer_extend(&r->buffer, short_bulk_size(value))
                                       : number_line(r, '$', (int64_t)value.n, value.n + CRLF);

    if (to != NULL && value.n <= SHORT_MAX) {
        (void)put_short_bulk(to, value);
    } else if (to != NULL) {
        (void)put_line(to, value);
    }
}

void reply_bulks(struct reply *r, const struct bytes *values, size_t n)
{
    for (const struct bytes *end = values + n; values < end;) {
        const struct bytes *last = values;
        size_t size = 0;
        uint8_t *to;

        for (; last < end && last->n <= SHORT_MAX; last++) {
            size += short_bulk_size(*last);
        }
        if (size == 0) {
            reply_bulk(r, *values++);
            continue;
        }
        if ((to = buffer_extend(&r->buffer, size)) == NULL) {
            return;
        }
        while (values < last) {
            to = put_short_bulk(to, *values++);
        }
    }
}

void reply_bulk_begin(struct reply *r, size_t n)
{
    buffer_format(&r->buffer, "$%zu\r\n", n);
}

void reply_bulk_end(struct reply *r)
{
    buffer_format(&r->buffer, "\r\n");
}

void reply_text(struct reply *r, const char *text)
{
    reply_bulk(r, word_of(text));
}

void reply_pair(struct reply *r, const char *name, const char *value)
{
    reply_text(r, name);
    reply_text(r, value);
}

void reply_integer_pair(struct reply *r, const char *name, int64_t value)
{
    reply_text(r, name);
    reply_integer(r, value);
}

void reply_verbatim(struct reply *r, struct bytes text)
{
    reply_verbatim_as(r, "txt", text);
}

void reply_verbatim_as(struct reply *r, const char *format, struct bytes text)
{
    uint8_t head[] = "   :";
    struct bytes kind = {head, r->resp3 ? sizeof(head) - 1 : 0};
    size_t n = kind.n + text.n;
    uint8_t *to = number_line(r, r->resp3 ? '=' : '$', (int64_t)n, n + CRLF);

    for (size_t i = 0; head[i] != ':' && format[i] != '\0'; i++) {
        head[i] = (uint8_t)format[i];
    }
    if (to != NULL) {
        memcpy(to, kind.p, kind.n);
        (void)put_line(to + kind.n, text);
    }
}

void reply_null(struct reply *r)
{
    buffer_append(&r->buffer, word_of(r->resp3 ? "_\r\n" : "$-1\r\n"));
}

void reply_null_array(struct reply *r)
{
    buffer_append(&r->buffer, word_of(r->resp3 ? "_\r\n" : "*-1\r\n"));
}

void reply_array(struct reply *r, size_t n)
{
    (void)number_line(r, '*', (int64_t)n, 0);
}

void reply_set(struct reply *r, size_t n)
{
    (void)number_line(r, r->resp3 ? '~' : '*', (int64_t)n, 0);
}

void reply_map(struct reply *r, size_t pairs)
{
    (void)number_line(r, r->resp3 ? '%' : '*', (int64_t)(r->resp3 ? pairs : 2 * pairs), 0);
}

void reply_push(struct reply *r, size_t n)
{
    (void)number_line(r, r->resp3 ? '>' : '*', (int64_t)n, 0);
}

void buffer_format(struct buffer *b, const char *format, ...)
{
    char text[TEXT_MAX];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    buffer_append(b, word_of(text));
}

struct bytes replies_skip_one(struct bytes replies)
{
    for (uint64_t left = 1; left > 0 && replies.n > 0; left--) {
        const uint8_t *end = memchr(replies.p, '\n', replies.n);
        const uint8_t type = replies.p[0];
        size_t n = end == NULL ? replies.n : (size_t)(end - replies.p) + 1;
        int64_t count = 0;

        if (n > strlen("*\r\n") &&
            word_to_integer((struct bytes){replies.p + 1, n - strlen("*\r\n")}, &count) &&
            count >= 0) {
            if (type == '$' || type == '=') {
                n += (size_t)count + strlen("\r\n");
            } else if (type == '*' || type == '~' || type == '>') {
                left += (uint64_t)count;
            } else if (type == '%') {
                left += 2 * (uint64_t)count;
            }
        }
        n = n < replies.n ? n : replies.n;
        replies = (struct bytes){replies.p + n, replies.n - n};
    }
    return replies;
}
