// SPDX-License-Identifier: Apache-2.0
/* PFADD, PFCOUNT and PFMERGE. Unlike Redis', PFCOUNT stores no count, so that it is a read. */
#include "gateway/commands/string/hyperloglog.h"
#include "gateway/commands/string/parts.h"
#include "gateway/pubsub/events.h"

enum { KEYS_PER_TURN = 128 };

/* False: it has replied. */
static bool read_counter(struct call *c, size_t i, struct bytes *ret)
{
    if (!string_get(c, call_cell(c, i), ret)) {
        return false;
    }
    if (call_cell(c, i)->exists && !hll_has_header(*ret)) {
        reply_error(&c->reply, "WRONGTYPE Key is not a valid HyperLogLog string value.");
        return false;
    }
    return true;
}

/* The union of all keys of the call. False: it has replied, or the batch has failed. */
static bool read_union(struct call *c, struct hll *h)
{
    struct bytes value;

    for (size_t i = 0; i < c->keys.n; i++) {
        if (!read_counter(c, i, &value)) {
            return false;
        }
        if (value.n > 0 && !hll_merge(h, value)) {
            reply_error(&c->reply, "INVALIDOBJ Corrupted HLL object detected");
            return false;
        }
        if ((i + 1) % KEYS_PER_TURN == 0 && !call_pause(c) && call_has_failed(c)) {
            return false;
        }
    }
    return true;
}

/* False: it has replied. */
static bool store(struct call *c, const struct hll *h)
{
    struct buffer value = {.memory = c->reply.buffer.memory};
    bool fits;

    hll_encode(h, &value);
    fits = string_set(c, call_cell(c, 0), buffer_bytes(&value));
    if (fits) {
        call_notify(c, EVENT_STRING, "pfadd", c->argv[1]);
    }
    buffer_clear(&value);
    return fits;
}

static void pfadd(struct call *c, struct hll *h)
{
    bool has_changed = !call_cell(c, 0)->exists;

    if (!read_union(c, h)) {
        return;
    }
    for (size_t i = 2; i < c->argc; i++) {
        has_changed = hll_add(h, c->argv[i]) || has_changed;
    }
    if (!has_changed || store(c, h)) {
        reply_integer(&c->reply, has_changed);
    }
}

static void pfcount(struct call *c, struct hll *h)
{
    struct bytes value;
    int64_t count;

    if (!read_counter(c, 0, &value)) {
        return;
    }
    if (c->keys.n == 1 && value.n > 0 && hll_cached_count(value, &count)) {
        reply_integer(&c->reply, count);
    } else if (read_union(c, h)) {
        reply_integer(&c->reply, hll_count(h));
    }
}

static void pfmerge(struct call *c, struct hll *h)
{
    if (read_union(c, h) && store(c, h)) {
        reply_ok(&c->reply);
    }
}

enum { R = COMMAND_READ, RW = COMMAND_READ | COMMAND_WRITE, MERGES = COMMAND_KEEPS_OTHERS };

/* The registers are too large for a stack frame. */
static void cmd_pf(struct call *c)
{
    struct hll *h = memory_take(c->reply.buffer.memory, sizeof(*h));

    if (h == NULL) {
        return;
    }
    memset(h, 0, sizeof(*h));
    if ((c->command->flags & MERGES) != 0) {
        pfmerge(c, h);
    } else if ((c->command->flags & COMMAND_WRITE) != 0) {
        pfadd(c, h);
    } else {
        pfcount(c, h);
    }
    memory_give(c->reply.buffer.memory, h, sizeof(*h));
}

static const struct command rows[] = {
    {"pfadd", -2, KEYS_FIRST, RW, CAT_HYPERLOGLOG | CAT_FAST, cmd_pf, "key [element...]",
     "Adds elements to a HyperLogLog."},
    {"pfcount", -2, KEYS_ALL, R, CAT_HYPERLOGLOG, cmd_pf, "key...",
     "Estimates the number of distinct elements in HyperLogLogs."},
    {"pfmerge", -2, KEYS_ALL, RW | MERGES, CAT_HYPERLOGLOG, cmd_pf, "destination [key...]",
     "Adds the elements of HyperLogLogs to another."},
};

const struct family hyperloglog_family = {.group = "hyperloglog", FAMILY_COMMANDS(rows)};
