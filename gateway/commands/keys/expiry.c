// SPDX-License-Identifier: Apache-2.0
/* The EXPIRE and TTL families. The store knows durations; dates are converted here. */
#include "gateway/commands/keys/keys.h"
#include "gateway/engine/dates.h"
#include "gateway/pubsub/events.h"

#include <stdckdint.h>

enum { IF_NONE = 1, IF_SOME = 2, IF_GREATER = 4, IF_LESS = 8 };

bool expiry_refuse_time(struct call *c)
{
    reply_error(&c->reply, "ERR invalid expire time in '%s' command", c->command->name);
    return false;
}

bool expiry_unit_of(struct bytes word, unsigned *ret)
{
    const bool is_date = word_is(word, "exat") || word_is(word, "pxat");

    if (!is_date && !word_is(word, "ex") && !word_is(word, "px")) {
        return false;
    }
    *ret =
        (word_lower(word.p[0]) == 'e' ? COMMAND_SECONDS : 0U) | (is_date ? COMMAND_UNIX_TIME : 0U);
    return true;
}

bool expiry_to_date(struct call *c, int64_t given, unsigned unit, int64_t now_ms, int64_t *ret_ms)
{
    const int64_t base = (unit & COMMAND_UNIX_TIME) != 0 ? 0 : now_ms;

    return !(ckd_mul(ret_ms, given, (unit & COMMAND_SECONDS) != 0 ? 1000 : 1) ||
             ckd_add(ret_ms, *ret_ms, base)) ||
           expiry_refuse_time(c);
}

static int64_t shift_date(int64_t date_ms, int64_t by_ms)
{
    int64_t sum;

    return ckd_add(&sum, date_ms, by_ms) ? date_ms : sum;
}

int64_t expiry_date_from_client(const struct call *c, int64_t date_ms)
{
    return shift_date(date_ms, -c->session->clock_offset_ms);
}

static bool to_duration(struct call *c, int64_t given, unsigned unit, int64_t *ret_ms)
{
    int64_t now_ms = call_date_ms(c), date_ms;

    if (!expiry_to_date(c, given, unit, now_ms, &date_ms)) {
        return false;
    }
    if ((unit & COMMAND_UNIX_TIME) != 0) {
        date_ms = expiry_date_from_client(c, date_ms);
    }
    *ret_ms = date_ms > now_ms ? date_ms - now_ms : 0;
    c->date_ms = date_ms;
    c->keeps_date = (unit & COMMAND_UNIX_TIME) != 0;
    return true;
}

bool expiry_read(struct call *c, struct bytes word, unsigned unit, int64_t *ret_ms)
{
    int64_t given;

    return call_integer(c, word, &given) &&
           (given > 0 ? to_duration(c, given, unit, ret_ms) : expiry_refuse_time(c));
}

/* A key whose date has passed stays until the end of the batch, which then deletes it (GW-47). */
void expiry_set_date(const struct call *c, struct cell *cell, int64_t date_ms)
{
    const int64_t now_ms = call_date_ms(c);

    cell_expire(cell, date_ms > now_ms ? date_ms - now_ms : 1);
    cell_set_date(cell, date_ms, cell->exists);
}

bool expiry_read_conditions(struct call *c, size_t end, unsigned *ret)
{
    unsigned all = 0;

    for (size_t i = 3; i < end; i++) {
        struct bytes w = c->argv[i];
        unsigned one = (word_is(w, "nx") ? IF_NONE : 0U) | (word_is(w, "xx") ? IF_SOME : 0U) |
                       (word_is(w, "gt") ? IF_GREATER : 0U) | (word_is(w, "lt") ? IF_LESS : 0U);

        if (one == 0) {
            reply_error(&c->reply, "ERR Unsupported option %.*s", WORD_QUOTE(w));
            return false;
        }
        all |= one;
    }
    if ((all & IF_NONE) != 0 && all != IF_NONE) {
        reply_error(&c->reply,
                    "ERR NX and XX, GT or LT options at the same time are not compatible");
        return false;
    }
    if ((all & IF_GREATER) != 0 && (all & IF_LESS) != 0) {
        reply_error(&c->reply, "ERR GT and LT options at the same time are not compatible");
        return false;
    }
    *ret = all;
    return true;
}

bool expiry_conditions_hold(unsigned conditions, int64_t old_ms, int64_t new_ms)
{
    const unsigned met = old_ms == 0 ? IF_NONE | IF_LESS
                                     : IF_SOME | (new_ms > old_ms ? IF_GREATER : 0U) |
                                           (new_ms < old_ms ? IF_LESS : 0U);

    return (conditions & ~met) == 0;
}

static void expire_on_condition(struct call *c, unsigned wanted, int64_t ms)
{
    struct cell *cell = call_cell(c, 0);
    const int64_t date_ms = (wanted & (IF_GREATER | IF_LESS)) != 0 ? call_key_date_ms(c, cell) : 1;
    const bool applies =
        cell->exists && expiry_conditions_hold(wanted, cell->ttl_ms == 0 ? 0 : date_ms, c->date_ms);

    if (applies) {
        cell_expire(cell, ms);
        cell_set_date(cell, c->date_ms, c->keeps_date && cell->exists);
        call_notify(c, EVENT_GENERIC, cell->exists ? "expire" : "del", c->argv[1]);
    }
    reply_integer(&c->reply, applies);
}

static void cmd_expire(struct call *c)
{
    unsigned conditions;
    int64_t given, ms;

    if (!expiry_read_conditions(c, c->argc, &conditions) || !call_integer(c, c->argv[2], &given) ||
        !to_duration(c, given, c->command->flags, &ms)) {
        return;
    }
    if (conditions != 0) {
        expire_on_condition(c, conditions, ms);
    } else if (ms <= 0) {
        cmd_del(c);
    } else {
        call_request(c, AVO_EXPIRE)->ttl_ms = (uint64_t)ms;
        call_ask(c, then_boolean);
    }
}

static void cmd_persist(struct call *c)
{
    if (call_cell(c, 0)->ttl_ms == 0) {
        reply_integer(&c->reply, 0);
    } else {
        (void)call_request(c, AVO_EXPIRE);
        call_ask(c, then_boolean);
    }
}

static void cmd_ttl(struct call *c)
{
    struct cell *cell = call_cell(c, 0);
    unsigned unit = c->command->flags;
    int64_t ms = cell_pttl(cell);

    if (ms < 0) {
        reply_integer(&c->reply, ms);
        return;
    }
    if ((unit & COMMAND_UNIX_TIME) != 0) {
        ms = shift_date(call_key_date_ms(c, cell), c->session->clock_offset_ms);
    } else {
        ms = call_key_left_ms(c, cell);
    }
    reply_integer(&c->reply, (unit & COMMAND_SECONDS) != 0 ? ms / 1000 + (ms % 1000 >= 500) : ms);
}

enum {
    R = COMMAND_READ,
    RW = COMMAND_READ | COMMAND_WRITE,
    TTL = COMMAND_READS_TTL,
};

static const struct command rows[] = {
    {"expire", -3, KEYS_FIRST, RW | COMMAND_SECONDS, CAT_KEYSPACE | CAT_FAST, cmd_expire,
     "key seconds [NX|XX|GT|LT]", "Sets the time to live."},
    {"expireat", -3, KEYS_FIRST, RW | COMMAND_SECONDS | COMMAND_UNIX_TIME, CAT_KEYSPACE | CAT_FAST,
     cmd_expire, "key unix-seconds [NX|XX|GT|LT]", "Sets the time to live by the gateway's clock."},
    {"expiretime", 2, KEYS_FIRST, R | COMMAND_NO_VALUE | COMMAND_SECONDS | COMMAND_UNIX_TIME | TTL,
     CAT_KEYSPACE | CAT_FAST, cmd_ttl, "key", "Returns when a key expires, in Unix seconds."},
    {"persist", 2, KEYS_FIRST, RW | TTL, CAT_KEYSPACE | CAT_FAST, cmd_persist, "key",
     "Removes the time to live."},
    {"pexpire", -3, KEYS_FIRST, RW, CAT_KEYSPACE | CAT_FAST, cmd_expire,
     "key milliseconds [NX|XX|GT|LT]", "Sets the time to live."},
    {"pexpireat", -3, KEYS_FIRST, RW | COMMAND_UNIX_TIME, CAT_KEYSPACE | CAT_FAST, cmd_expire,
     "key unix-milliseconds [NX|XX|GT|LT]", "Sets the time to live by the gateway's clock."},
    {"pexpiretime", 2, KEYS_FIRST, R | COMMAND_NO_VALUE | COMMAND_UNIX_TIME | TTL,
     CAT_KEYSPACE | CAT_FAST, cmd_ttl, "key", "Returns when a key expires, in Unix milliseconds."},
    {"pttl", 2, KEYS_FIRST, R | COMMAND_NO_VALUE | TTL, CAT_KEYSPACE | CAT_FAST, cmd_ttl, "key",
     "Returns the milliseconds that a key has left."},
    {"ttl", 2, KEYS_FIRST, R | COMMAND_NO_VALUE | COMMAND_SECONDS | TTL, CAT_KEYSPACE | CAT_FAST,
     cmd_ttl, "key", "Returns the seconds that a key has left."},
};

static unsigned need(const struct call *c, unsigned by_flags)
{
    if (c->command->run != cmd_expire && c->command->run != cmd_persist) {
        return by_flags;
    }
    /* A commit changes a time to live by writing the value again. */
    return NEED_VALUE | (c->argc > 3 ? NEED_TTL : by_flags & NEED_TTL);
}

const struct family expiry_family = {.group = "generic", FAMILY_COMMANDS(rows), .need = need};
