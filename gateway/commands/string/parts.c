// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/string/parts.h"

#include "gateway/pubsub/events.h"
#include "gateway/resp/number.h"

static uint64_t from_start(int64_t index, uint64_t n)
{
    index += index < 0 ? (int64_t)n : 0;
    return index < 0 ? 0 : (uint64_t)index;
}

struct span string_span(int64_t first, int64_t last, uint64_t n)
{
    struct span s = {from_start(first, n), from_start(last, n) + 1};

    s.end = s.end < n ? s.end : n;
    return s.first < s.end ? s : (struct span){0};
}

static void cmd_getrange(struct call *c)
{
    struct span span = {0};
    struct string s;
    int64_t first, last;

    if (!call_integer(c, c->argv[2], &first) || !call_integer(c, c->argv[3], &last) ||
        !string_open(c, call_cell(c, 0), &s)) {
        return;
    }
    if (first >= 0 || first <= last) {
        span = string_span(first, last, s.length);
    }
    string_reply(&s, span.first, span.end - span.first);
}

static void cmd_setrange(struct call *c)
{
    const struct bytes part = c->argv[3];
    struct string s;
    int64_t offset;

    if (!call_integer(c, c->argv[2], &offset)) {
        return;
    }
    if (offset < 0) {
        reply_error(&c->reply, "ERR offset is out of range");
    } else if (!string_open(c, call_cell(c, 0), &s)) {
        return;
    } else if (part.n == 0) {
        reply_integer(&c->reply, (int64_t)s.length);
    } else if ((uint64_t)offset + part.n > REDIS_STRING_MAX) {
        reply_error(&c->reply, "ERR string exceeds maximum allowed size (proto-max-bulk-len)");
    } else if (string_write(&s, (size_t)offset, part)) {
        call_notify(c, EVENT_STRING, "setrange", c->argv[1]);
        reply_integer(&c->reply, (int64_t)s.length);
    }
}

static void cmd_incrbyfloat(struct call *c)
{
    struct cell *cell = call_cell(c, 0);
    uint8_t room[NUMBER_TEXT_MAX];
    long double sum = 0, amount;
    struct bytes text;

    if (!string_get(c, cell, &text)) {
        return;
    }
    if ((cell->exists && !number_to_long_double(text, &sum)) ||
        !number_to_long_double(c->argv[2], &amount)) {
        reply_error(&c->reply, "ERR value is not a valid float");
        return;
    }
    sum += amount;
    if (!__builtin_isfinite(sum)) {
        reply_error(&c->reply, "ERR increment would produce NaN or Infinity");
        return;
    }
    text = number_from_long_double(sum, room);
    if (!string_set(c, cell, text)) {
        return;
    }
    call_notify(c, EVENT_STRING, "incrbyfloat", c->argv[1]);
    reply_bulk(&c->reply, text);
}

enum { R = COMMAND_READ, RW = COMMAND_READ | COMMAND_WRITE };

static const struct command rows[] = {
    {"getrange", 4, KEYS_FIRST, R, CAT_STRING, cmd_getrange, "key start end",
     "Returns a part of a value."},
    {"incrbyfloat", 3, KEYS_FIRST, RW, CAT_STRING | CAT_FAST, cmd_incrbyfloat, "key amount",
     "Adds to a floating-point number."},
    {"lcs", -3, KEYS_TWO, R, CAT_STRING, cmd_lcs,
     "key key [LEN] [IDX] [MINMATCHLEN n] [WITHMATCHLEN]",
     "Returns the longest common subsequence of two values."},
    {"setrange", 4, KEYS_FIRST, RW, CAT_STRING, cmd_setrange, "key offset bytes",
     "Overwrites a part of a value."},
    {"substr", 4, KEYS_FIRST, R, CAT_STRING, cmd_getrange, "key start end", "As GETRANGE."},
};

const struct family string_parts_family = {.group = "string", FAMILY_COMMANDS(rows)};
