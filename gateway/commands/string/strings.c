// SPDX-License-Identifier: Apache-2.0
/* Strings and counters. Nearly every command here is one request to the store. */
#include "gateway/commands/keys/keys.h"
#include "gateway/engine/call.h"
#include "gateway/engine/pages/string_value.h"
#include "gateway/pubsub/events.h"

#include <stdcountof.h>

static struct avo_request *write_request(struct call *c, enum avo_op op, struct bytes value)
{
    struct avo_request *q = call_request(c, op);

    q->value = value.p;
    q->value_len = value.n;
    return q;
}

/* SET NX with a date that has passed is a delete, which succeeds by finding no key. */
static void then_ok(struct call *c, const struct avo_result *result)
{
    if (result->status == AVO_OK ||
        (result->status == AVO_NOT_FOUND && c->ask.request.when == AVO_IF_ABSENT)) {
        reply_ok(&c->reply);
    } else {
        reply_null(&c->reply);
    }
}

static void then_old_value(struct call *c, const struct avo_result *result)
{
    if (result->status == AVO_MISMATCH || (result->status == AVO_OK && result->value != NULL)) {
        reply_bulk(&c->reply, result_value(result));
    } else {
        reply_null(&c->reply);
    }
}

static void then_number(struct call *c, const struct avo_result *result)
{
    int64_t number;

    if (word_to_integer(result_value(result), &number)) {
        reply_integer(&c->reply, number);
    } else {
        call_fail(c, AVO_INDETERMINATE);
    }
}

/* ---- the options of SET, GETEX and MSETEX ---- */

enum option_kind { OPTION_CONDITION, OPTION_TIME, OPTION_GET, OPTION_KINDS };
enum { FOR_SET = 1, FOR_GETEX = 2, FOR_MSETEX = 4, FOR_ALL = 7 };

static const struct option {
    const char *name;
    enum option_kind kind;
    unsigned commands;
    bool has_argument;
    unsigned meaning; /* a condition, or the unit of a time */
} option_rows[] = {
    {"ex", OPTION_TIME, FOR_ALL, true, COMMAND_SECONDS},
    {"px", OPTION_TIME, FOR_ALL, true, 0},
    {"exat", OPTION_TIME, FOR_ALL, true, COMMAND_SECONDS | COMMAND_UNIX_TIME},
    {"pxat", OPTION_TIME, FOR_ALL, true, COMMAND_UNIX_TIME},
    {"keepttl", OPTION_TIME, FOR_SET | FOR_MSETEX, false, 0},
    {"persist", OPTION_TIME, FOR_GETEX, false, 0},
    {"nx", OPTION_CONDITION, FOR_SET | FOR_MSETEX, false, AVO_IF_ABSENT},
    {"xx", OPTION_CONDITION, FOR_SET | FOR_MSETEX, false, AVO_IF_PRESENT},
    {"ifeq", OPTION_CONDITION, FOR_SET, true, AVO_IF_VALUE},
    {"ifne", OPTION_CONDITION, FOR_SET, true, AVO_ALWAYS}, /* comparison.c, like the next two */
    {"ifdeq", OPTION_CONDITION, FOR_SET, true, AVO_ALWAYS},
    {"ifdne", OPTION_CONDITION, FOR_SET, true, AVO_ALWAYS},
    {"get", OPTION_GET, FOR_SET, false, 0},
};

struct options {
    const struct option *given[OPTION_KINDS];
    struct bytes argument[OPTION_KINDS];
    bool expires;
    int64_t ttl_ms;
};

static const struct option *find_option(struct bytes word, unsigned command)
{
    for (size_t i = 0; i < countof(option_rows); i++) {
        if ((option_rows[i].commands & command) != 0 && word_is(word, option_rows[i].name)) {
            return &option_rows[i];
        }
    }
    return NULL;
}

static bool read_options(struct call *c, unsigned command, size_t first, struct options *ret)
{
    const struct option *limit;

    *ret = (struct options){0};
    for (size_t i = first; i < c->argc; i++) {
        const struct option *o = find_option(c->argv[i], command);

        if (o == NULL || (ret->given[o->kind] != NULL && ret->given[o->kind] != o) ||
            (o->has_argument && i + 1 == c->argc)) {
            call_fail_syntax(c);
            return false;
        }
        ret->given[o->kind] = o;
        if (o->has_argument) {
            ret->argument[o->kind] = c->argv[++i];
        }
    }
    limit = ret->given[OPTION_TIME];
    ret->expires = limit != NULL && limit->has_argument;
    return !ret->expires ||
           expiry_read(c, ret->argument[OPTION_TIME], limit->meaning, &ret->ttl_ms);
}

/* Whether this SET may depend on what its key holds. */
static bool set_may_read(const struct call *c)
{
    const struct option *o = c->argc == 5 ? find_option(c->argv[3], FOR_SET) : NULL;

    return c->argc > 3 && (o == NULL || o->kind != OPTION_TIME || !o->has_argument);
}

/* ---- reads ---- */

static void cmd_get(struct call *c)
{
    struct cell *cell = c->is_on_copies ? call_cell(c, 0) : NULL;
    struct string s;

    if (cell == NULL) {
        (void)call_request(c, AVO_GET);
        call_ask(c, then_value);
    } else if (!cell->exists) {
        reply_null(&c->reply);
    } else if (cell->kind == AVO_STRING) {
        reply_bulk(&c->reply, buffer_bytes(&cell->value));
    } else if (string_open(c, cell, &s)) {
        string_reply(&s, 0, s.length);
    }
}

/* Whether the copies hold all values themselves, and those fit one reply. */
static bool has_short_values(const struct call *c)
{
    size_t bytes = 0;

    for (size_t i = 0; i < c->keys.n; i++) {
        if (call_cell(c, i)->kind == AVO_LARGE_STRING) {
            return false;
        }
        bytes += buffer_length(&call_cell(c, i)->value);
    }
    return bytes < STEP_BYTES_MAX / 2;
}

static void cmd_mget(struct call *c)
{
    if (!c->is_on_copies || !has_short_values(c)) {
        each_key(c, AVO_GET, AVO_ALWAYS, EACH_VALUE);
        return;
    }
    reply_array(&c->reply, c->keys.n);
    for (size_t i = 0; i < c->keys.n; i++) {
        const struct cell *cell = call_cell(c, i);

        if (cell->exists && cell->kind == AVO_STRING) {
            reply_bulk(&c->reply, buffer_bytes(&cell->value));
        } else {
            reply_null(&c->reply);
        }
    }
}

static void cmd_strlen(struct call *c)
{
    struct string s;

    if (string_open(c, call_cell(c, 0), &s)) {
        reply_integer(&c->reply, (int64_t)s.length);
    }
}

static void cmd_getdel(struct call *c)
{
    struct avo_request *q = call_request(c, AVO_DELETE);

    q->when = AVO_IF_PRESENT;
    q->flags = AVO_RETURN_OLD;
    call_ask(c, then_value);
}

/* Redis judges the time only if the key exists. */
static void then_null_if_absent(struct call *c, const struct avo_result *result)
{
    if (result->status == AVO_NOT_FOUND) {
        buffer_clear(&c->reply.buffer);
        reply_null(&c->reply);
    }
}

static void cmd_getex(struct call *c)
{
    struct options o;

    if (!read_options(c, FOR_GETEX, 2, &o)) {
        if (o.expires) {
            (void)call_request(c, AVO_GET);
            call_ask(c, then_null_if_absent);
        }
        return;
    }
    /* No WATCH may notice a PERSIST that changes nothing. */
    if (o.given[OPTION_TIME] == NULL || (!o.expires && call_cell(c, 0)->ttl_ms == 0)) {
        cmd_get(c);
    } else if (o.expires && o.ttl_ms <= 0) {
        cmd_getdel(c);
    } else {
        struct avo_request *q = call_request(c, AVO_EXPIRE);

        q->flags = AVO_RETURN_OLD;
        q->ttl_ms = (uint64_t)o.ttl_ms;
        call_ask(c, then_value);
    }
}

/* ---- writes ---- */

static void cmd_set(struct call *c)
{
    struct avo_request *q;
    struct options o;

    if (!read_options(c, FOR_SET, 3, &o)) {
        return;
    }
    /* Writing a value whose date has passed deletes the key. */
    q = o.expires && o.ttl_ms <= 0 ? call_request(c, AVO_DELETE)
                                   : write_request(c, AVO_PUT, c->argv[2]);
    q->ttl_ms = (uint64_t)o.ttl_ms;
    if (o.given[OPTION_CONDITION] != NULL) {
        q->when = (enum avo_condition)o.given[OPTION_CONDITION]->meaning;
        if (q->when != AVO_ALWAYS) {
            q->expect = o.argument[OPTION_CONDITION].p;
            q->expect_len = o.argument[OPTION_CONDITION].n;
        } else if (!comparison_evaluate(c, word_of(o.given[OPTION_CONDITION]->name),
                                        o.argument[OPTION_CONDITION], &q->when)) {
            return;
        }
    }
    q->flags |= o.given[OPTION_TIME] != NULL && !o.expires ? AVO_KEEP_TTL : 0;
    q->flags |= o.given[OPTION_GET] != NULL ? AVO_RETURN_OLD : 0;
    if ((q->when == AVO_ALWAYS && q->flags == 0) || call_may(c, ACCESS_READ, c->argv[1])) {
        call_ask(c, o.given[OPTION_GET] != NULL ? then_old_value : then_ok);
    }
}

static void cmd_setex(struct call *c)
{
    int64_t ms;

    if (expiry_read(c, c->argv[2], c->command->flags, &ms)) {
        write_request(c, AVO_PUT, c->argv[3])->ttl_ms = (uint64_t)ms;
        call_ask(c, then_ok);
    }
}

static void cmd_setnx(struct call *c)
{
    write_request(c, AVO_PUT, c->argv[2])->when = AVO_IF_ABSENT;
    call_ask(c, then_boolean);
}

static void cmd_getset(struct call *c)
{
    write_request(c, AVO_PUT, c->argv[2])->flags = AVO_RETURN_OLD;
    call_ask(c, then_old_value);
}

/* False: it has replied. */
static bool values_fit(struct call *c)
{
    if (c->argc % 2 == 0) { /* As in Redis, MULTI queues such a command. */
        call_fail_arity(c);
        return false;
    }
    for (size_t i = 2; i < c->argc; i += 2) {
        if (!string_fits(c, c->argv[i].n)) {
            return false;
        }
    }
    return true;
}

static void cmd_mset(struct call *c)
{
    if (values_fit(c)) {
        each_key(c, AVO_PUT, AVO_ALWAYS, EACH_OK);
    }
}

static void cmd_msetnx(struct call *c)
{
    bool are_absent = true;

    if (!values_fit(c)) {
        return;
    }
    for (size_t i = 0; are_absent && i < c->keys.n; i++) {
        are_absent = !call_cell(c, i)->exists;
    }
    for (size_t i = 0; are_absent && i < c->keys.n; i++) {
        if (!string_set(c, call_cell(c, i), c->argv[2 + 2 * i])) {
            return;
        }
        call_notify(c, EVENT_STRING, "set", call_key(c, i));
    }
    reply_integer(&c->reply, are_absent);
}

static void set_with_options(struct call *c, size_t i, const struct options *o)
{
    struct cell *cell = call_cell(c, i);
    const bool existed = cell->exists;

    if (o->given[OPTION_TIME] == NULL || o->expires) {
        cell_delete(cell); /* This removes the time to live. */
    }
    if (o->expires && o->ttl_ms <= 0) {
        if (existed) {
            call_notify(c, EVENT_GENERIC, "del", call_key(c, i));
        }
    } else if (string_set(c, cell, c->argv[key_place(c->keys, i) + 1])) {
        call_notify(c, EVENT_STRING, "set", call_key(c, i));
        if (o->expires) {
            cell_expire(cell, o->ttl_ms);
            cell_set_date(cell, c->date_ms, c->keeps_date);
            call_notify(c, EVENT_GENERIC, "expire", call_key(c, i));
        }
    }
}

static void cmd_msetex(struct call *c)
{
    struct options o;
    bool holds = true;
    int64_t n;

    if (!word_to_integer(c->argv[1], &n) || n < 1 || n > INT32_MAX) {
        reply_error(&c->reply, "ERR invalid numkeys value or out of range");
        return;
    }
    if (c->keys.n == 0) {
        call_fail_syntax(c);
        return;
    }
    if (!read_options(c, FOR_MSETEX, key_place(c->keys, c->keys.n), &o)) {
        return;
    }
    for (size_t i = 0; holds && o.given[OPTION_CONDITION] != NULL && i < c->keys.n; i++) {
        holds = call_cell(c, i)->exists == (o.given[OPTION_CONDITION]->meaning == AVO_IF_PRESENT);
    }
    for (size_t i = 0; holds && i < c->keys.n && !call_has_failed(c); i++) {
        set_with_options(c, i, &o);
    }
    reply_integer(&c->reply, holds);
}

static void cmd_append(struct call *c)
{
    (void)write_request(c, AVO_APPEND, c->argv[2]);
    call_ask(c, then_number);
}

/* ---- counters ---- */

static void add(struct call *c, int64_t delta)
{
    call_request(c, AVO_INCR)->delta = delta;
    call_ask(c, then_number);
}

static void cmd_incr(struct call *c)
{
    add(c, 1);
}

static void cmd_decr(struct call *c)
{
    add(c, -1);
}

static void cmd_incrby(struct call *c)
{
    int64_t amount;

    if (call_integer(c, c->argv[2], &amount)) {
        add(c, amount);
    }
}

static void cmd_decrby(struct call *c)
{
    int64_t amount;

    if (!call_integer(c, c->argv[2], &amount)) {
        return;
    }
    if (amount == INT64_MIN) {
        reply_error(&c->reply, "ERR decrement would overflow");
    } else {
        add(c, -amount);
    }
}

enum {
    R = COMMAND_READ,
    W = COMMAND_WRITE,
    RW = COMMAND_READ | COMMAND_WRITE,
    EACH = COMMAND_DIVISIBLE,
    ONE = COMMAND_DIRECT,
};

static const struct command rows[] = {
    {"append", 3, KEYS_FIRST, RW, CAT_STRING | CAT_FAST, cmd_append, "key value",
     "Appends to a value."},
    {"decr", 2, KEYS_FIRST, RW | ONE, CAT_STRING | CAT_FAST, cmd_decr, "key",
     "Subtracts one from an integer."},
    {"decrby", 3, KEYS_FIRST, RW | ONE, CAT_STRING | CAT_FAST, cmd_decrby, "key amount",
     "Subtracts from an integer."},
    {"get", 2, KEYS_FIRST, R | ONE, CAT_STRING | CAT_FAST, cmd_get, "key", "Returns a value."},
    {"getdel", 2, KEYS_FIRST, RW, CAT_STRING | CAT_FAST, cmd_getdel, "key",
     "Deletes a key and returns its value."},
    {"getex", -2, KEYS_FIRST, RW, CAT_STRING | CAT_FAST, cmd_getex,
     "key [EX|PX|EXAT|PXAT time | PERSIST]", "Returns a value and sets its time to live."},
    {"getset", 3, KEYS_FIRST, RW, CAT_STRING | CAT_FAST, cmd_getset, "key value",
     "Writes a value and returns the old one."},
    {"incr", 2, KEYS_FIRST, RW | ONE, CAT_STRING | CAT_FAST, cmd_incr, "key",
     "Adds one to an integer."},
    {"incrby", 3, KEYS_FIRST, RW | ONE, CAT_STRING | CAT_FAST, cmd_incrby, "key amount",
     "Adds to an integer."},
    {"mget", -2, KEYS_ALL, R | EACH | ONE, CAT_STRING | CAT_FAST, cmd_mget, "key...",
     "Returns several values of one instant."},
    {"mset", -3, KEYS_PAIRS, W | EACH | ONE, CAT_STRING, cmd_mset, "key value [key value...]",
     "Writes several values at one instant."},
    {"msetex", -4, KEYS_COUNTED_PAIRS, RW | COMMAND_NO_VALUE, CAT_STRING, cmd_msetex,
     "count key value [key value...] [NX|XX] [EX|PX|EXAT|PXAT time | KEEPTTL]",
     "Writes several values at one instant, with one time to live."},
    {"msetnx", -3, KEYS_PAIRS, RW | COMMAND_NO_VALUE, CAT_STRING, cmd_msetnx,
     "key value [key value...]", "As MSET, unless one of the keys exists."},
    {"psetex", 4, KEYS_FIRST, W | ONE, CAT_STRING, cmd_setex, "key milliseconds value",
     "Writes a value that expires."},
    {"set", -3, KEYS_FIRST, W | ONE, CAT_STRING, cmd_set,
     "key value [NX|XX | IFEQ|IFNE old | IFDEQ|IFDNE digest] [GET] [EX|PX|EXAT|PXAT time | "
     "KEEPTTL]",
     "Writes a value; a condition, GET or KEEPTTL also reads it."},
    {"setex", 4, KEYS_FIRST, W | COMMAND_SECONDS | ONE, CAT_STRING, cmd_setex, "key seconds value",
     "Writes a value that expires."},
    {"setnx", 3, KEYS_FIRST, RW | COMMAND_NO_VALUE, CAT_STRING | CAT_FAST, cmd_setnx, "key value",
     "Writes a value unless the key exists."},
    {"strlen", 2, KEYS_FIRST, R, CAT_STRING | CAT_FAST, cmd_strlen, "key",
     "Returns the length of a value."},
};

static unsigned need(const struct call *c, unsigned by_flags)
{
    if (c->command->run == cmd_set && set_may_read(c)) {
        return by_flags | NEED_VALUE;
    }
    return c->command->run == cmd_getex && c->argc == 3 ? by_flags | NEED_TTL : by_flags;
}

const struct family strings_family = {.group = "string", FAMILY_COMMANDS(rows), .need = need};
