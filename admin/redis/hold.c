// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/hold.h"

#include "admin/redis/rewrite.h"

#include <stdckdint.h>
#include <stdcountof.h>

/* About 95,000 years. Deadlines after the year 5138 need no hold. */
static const int64_t HOLD_MS = 3000000000000000, HELD_MS_MAX = 100000000000000;

int64_t hold_ms(int64_t ms)
{
    return ms > 0 && ms < HELD_MS_MAX ? ms + HOLD_MS : ms;
}

int64_t unhold_ms(int64_t ms)
{
    return ms > HOLD_MS && ms < HOLD_MS + 2 * HELD_MS_MAX ? ms - HOLD_MS : ms;
}

/* Redis 7 sends only dates in milliseconds. Redis 6 sends what its client has said. */
static const struct form {
    const char *name;
    size_t at; /* the argument with the time; 0: it follows this option */
    int64_t unit_ms;
    bool has_conditions, is_date;
} forms[] = {
    {"ex", 0, 1000, false, false},     {"px", 0, 1, false, false},
    {"exat", 0, 1000, false, true},    {"pxat", 0, 1, false, true},
    {"expire", 2, 1000, true, false},  {"pexpire", 2, 1, true, false},
    {"expireat", 2, 1000, true, true}, {"pexpireat", 2, 1, true, true},
    {"setex", 2, 1000, false, false},  {"psetex", 2, 1, false, false},
    {"restore", 2, 1, false, false},   {"hpexpireat", 2, 1, false, true},
};

static const struct form *find_form(struct bytes word, bool is_option)
{
    for (size_t i = 0; i < countof(forms); i++) {
        if ((forms[i].at == 0) == is_option && word_is(word, forms[i].name)) {
            return &forms[i];
        }
    }
    return NULL;
}

/* Where the options of a command begin, if they may have a time. Otherwise argc. */
static size_t first_option(const struct bytes *argv, size_t argc)
{
    int64_t n;

    if (word_is(argv[0], "msetex") && argc > 1 && word_to_integer(argv[1], &n) &&
        (uint64_t)n < argc) {
        return 2 + 2 * (size_t)n;
    }
    return word_is(argv[0], "set") ? 3 : IS_ONE_OF(argv[0], "hsetex", "hgetex") ? 2 : argc;
}

struct command_deadline hold_command(struct bytes *argv, size_t *argc, int64_t far_ms,
                                     uint8_t room[static WORD_INTEGER_MAX])
{
    const struct form *f = find_form(argv[0], false);
    size_t at = f == NULL ? first_option(argv, *argc) : f->at;
    struct command_deadline found = {HELD_NOTHING, 0, false};
    int64_t ms;

    while (f == NULL && at < *argc && !word_is(argv[at], "fields")) {
        f = find_form(argv[at], true);
        at += IS_ONE_OF(argv[at], "ifeq", "ifne", "ifdeq", "ifdne") ? 2 : 1;
    }
    if (f == NULL || at >= *argc || !word_to_integer(argv[at], &ms) ||
        ckd_mul(&ms, ms, f->unit_ms)) {
        return found;
    }
    /* They have held at the source, whose deadlines differ from ours by milliseconds. */
    *argc = f->has_conditions ? at + 1 : *argc;
    if (hold_ms(ms) == ms) {
        return found;
    }
    found.kind = word_lower(argv[0].p[0]) == 'h' ? HELD_FIELDS : HELD_KEYS;
    found.date_ms = f->is_date ? ms : 0;
    found.is_held = found.kind == HELD_FIELDS || found.date_ms < far_ms;
    if (found.is_held) {
        argv[at] = word_from_integer(hold_ms(ms) / f->unit_ms, room);
    }
    return found;
}

/* Takes a cursor and HOLD_MS, releases the fields of one step of HSCAN, and returns the next
 * cursor. */
static const char RELEASE_FIELDS[] =
    "local key, hold = KEYS[1], tonumber(ARGV[2])\n"
    "if redis.call('avocado.hpurge', key)[2] == 0 then return 0 end\n"
    "local step = redis.call('hscan', key, ARGV[1], 'count', 1000, 'novalues')\n"
    "for _, field in ipairs(step[2]) do\n"
    "  local ms = redis.call('hpexpiretime', key, 'fields', 1, field)[1] - hold\n"
    "  if ms > 0 and ms < hold then redis.call('hpexpireat', key, ms, 'fields', 1, field) end\n"
    "end\n"
    "return tonumber(step[1])";

static void send_release(struct gateway_child *g, struct bytes key, int64_t cursor)
{
    uint8_t rooms[2][WORD_INTEGER_MAX];

    child_send(g, WORDS(word_of("EVAL"), word_of(RELEASE_FIELDS), word_of("1"), key,
                        word_from_integer(cursor, rooms[0]), word_from_integer(HOLD_MS, rooms[1])));
}

static int64_t next_cursor(struct gateway_child *g)
{
    struct reader r = child_reply(g);

    return r.failed ? 0 : token_next(&r).number;
}

void hold_release_fields(struct gateway_child *g, const struct bytes *keys, size_t n)
{
    int64_t cursors[CHILD_SCAN_KEYS];

    for (size_t i = 0; i < n; i++) {
        send_release(g, keys[i], 0);
    }
    for (size_t i = 0; i < n; i++) {
        cursors[i] = next_cursor(g);
    }
    for (size_t i = 0; i < n; i++) {
        for (; cursors[i] != 0; cursors[i] = next_cursor(g)) {
            send_release(g, keys[i], cursors[i]);
        }
    }
}
