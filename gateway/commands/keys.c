// SPDX-License-Identifier: Apache-2.0
/* Commands about keys as such. */
#include "gateway/commands/handlers.h"

void cmd_del(struct call *c)
{
    each_key(c, AVO_DELETE, AVO_IF_PRESENT, EACH_COUNT);
}

void cmd_exists(struct call *c)
{
    each_key(c, AVO_GET, AVO_ALWAYS, EACH_COUNT);
}

void cmd_delifeq(struct call *c)
{
    struct avo_request *q = call_request(c, AVO_DELETE);

    q->when = AVO_IF_VALUE;
    q->expect = c->argv[c->argc - 1].p;
    q->expect_len = c->argv[c->argc - 1].n;
    call_ask(c, then_boolean);
}

void cmd_delex(struct call *c)
{
    if (c->argc == 2) {
        cmd_del(c);
    } else if (c->argc == 4 && word_is(c->argv[2], "ifeq")) {
        cmd_delifeq(c);
    } else {
        call_fail_syntax(c);
    }
}

/* GW-20: the time is counted from the date, so that one move after another adds nothing to it. */
static void copy_cell(const struct call *c, struct cell *to, const struct cell *from)
{
    cell_delete(to);
    cell_set(to, buffer_bytes(&from->value));
    if (from->ttl_ms != 0) {
        expiry_set_date(c, to, expiry_date(c, from));
    }
}

static void rename_key(struct call *c, bool replaces)
{
    struct cell *from = call_cell(c, 0), *to = call_cell(c, 1);
    bool moves = from != to && (replaces || !to->exists);

    if (!from->exists) {
        reply_error(&c->reply, "ERR no such key");
        return;
    }
    if (moves) {
        copy_cell(c, to, from);
        cell_delete(from);
    }
    if (replaces) {
        reply_ok(&c->reply);
    } else {
        reply_integer(&c->reply, moves);
    }
}

void cmd_rename(struct call *c)
{
    rename_key(c, true);
}

void cmd_renamenx(struct call *c)
{
    rename_key(c, false);
}

/* False: it has replied. */
static bool read_copy_options(struct call *c, bool *ret_replaces)
{
    int64_t database;

    *ret_replaces = false;
    for (size_t i = 3; i < c->argc; i++) {
        if (word_is(c->argv[i], "replace")) {
            *ret_replaces = true;
        } else if (!word_is(c->argv[i], "db") || i + 1 == c->argc) {
            call_fail_syntax(c);
            return false;
        } else if (!call_integer(c, c->argv[++i], &database)) {
            return false;
        } else if (database != 0) {
            reply_error(&c->reply, "ERR DB index is out of range");
            return false;
        }
    }
    return true;
}

void cmd_copy(struct call *c)
{
    struct cell *from = call_cell(c, 0), *to = call_cell(c, 1);
    bool replaces;

    if (!read_copy_options(c, &replaces)) {
        return;
    }
    if (from == to) {
        reply_error(&c->reply, "ERR source and destination objects are the same");
    } else if (from->exists && (replaces || !to->exists)) {
        copy_cell(c, to, from);
        reply_integer(&c->reply, 1);
    } else {
        reply_integer(&c->reply, 0);
    }
}

static void then_type(struct call *c, const struct avo_result *result)
{
    reply_status(&c->reply, result->status == AVO_OK ? "string" : "none");
}

void cmd_type(struct call *c)
{
    call_request(c, AVO_GET)->flags = AVO_NO_VALUE;
    call_ask(c, then_type);
}

/* The value comes along, so that the holder of a lock can tell that the version is its own. */
static void then_tag(struct call *c, const struct avo_result *result)
{
    struct buffer text = {.memory = &c->session->memory};

    if (result->status != AVO_OK) {
        reply_null_array(&c->reply);
        return;
    }
    buffer_format(&text, "%016llx%08x%08x", (unsigned long long)result->version.ts,
                  result->version.writer, result->version.rmwc);
    reply_array(&c->reply, 2);
    reply_bulk(&c->reply, result_value(result));
    reply_bulk(&c->reply, buffer_bytes(&text));
    buffer_clear(&text);
}

void cmd_tag(struct call *c)
{
    (void)call_request(c, AVO_GET);
    call_ask(c, then_tag);
}
