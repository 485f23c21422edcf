// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/hold.h"

#include "admin/redis/rewrite.h"
#include "trusted/wire/key_space.h"

/* About 95,000 years. Deadlines after the year 5138 need no hold. */
static const int64_t HOLD_MS = 3000000000000000, HELD_MS_MAX = 100000000000000;

int64_t hold_ms(int64_t ms)
{
    return ms > 0 && ms < HELD_MS_MAX ? ms + HOLD_MS : ms;
}

/* Redis 7 sends only dates in milliseconds. Redis 6 sends what its client has said. */
static const struct form {
    const char *name;
    size_t at; /* the argument with the time; 0: it follows this option */
    int64_t unit_ms;
    bool has_conditions;
} forms[] = {
    {"ex", 0, 1000, false},      {"px", 0, 1, false},       {"exat", 0, 1000, false},
    {"pxat", 0, 1, false},       {"expire", 2, 1000, true}, {"pexpire", 2, 1, true},
    {"expireat", 2, 1000, true}, {"pexpireat", 2, 1, true}, {"setex", 2, 1000, false},
    {"psetex", 2, 1, false},     {"restore", 2, 1, false},  {"hpexpireat", 2, 1, false},
};

static const struct form *find_form(struct bytes word, bool is_option)
{
    for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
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

unsigned hold_command(struct bytes *argv, size_t *argc, uint8_t room[static WORD_INTEGER_MAX])
{
    const struct form *f = find_form(argv[0], false);
    size_t at = f == NULL ? first_option(argv, *argc) : f->at;
    int64_t ms;

    while (f == NULL && at < *argc && !word_is(argv[at], "fields")) {
        f = find_form(argv[at], true);
        at += IS_ONE_OF(argv[at], "ifeq", "ifne", "ifdeq", "ifdne") ? 2 : 1;
    }
    if (f == NULL || at >= *argc || !word_to_integer(argv[at], &ms) ||
        __builtin_mul_overflow(ms, f->unit_ms, &ms)) {
        return 0;
    }
    argv[at] = word_from_integer(hold_ms(ms) / f->unit_ms, room);
    /* They have held at the source, whose deadlines differ from ours by milliseconds. */
    *argc = f->has_conditions ? at + 1 : *argc;
    return hold_ms(ms) == ms ? 0 : word_lower(argv[0].p[0]) == 'h' ? HELD_FIELDS : HELD_KEYS;
}

static void release_keys(void *arg, const struct bytes *keys, size_t n)
{
    struct gateway_child *g = arg;

    for (size_t i = 0; i < n; i++) {
        child_send(g, WORDS(word_of("PEXPIRETIME"), keys[i]));
    }
    for (size_t i = 0; i < n; i++) {
        struct reader r = child_reply(g);
        const int64_t ms = token_next(&r).number;
        uint8_t digits[WORD_INTEGER_MAX];

        if (ms > HOLD_MS && ms < HOLD_MS + 2 * HELD_MS_MAX) {
            child_send(
                g, WORDS(word_of("PEXPIREAT"), keys[i], word_from_integer(ms - HOLD_MS, digits)));
        }
    }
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

static void release_fields(void *arg, const struct bytes *keys, size_t n)
{
    int64_t cursors[CHILD_SCAN_KEYS];

    for (size_t i = 0; i < n; i++) {
        send_release(arg, keys[i], 0);
    }
    for (size_t i = 0; i < n; i++) {
        cursors[i] = next_cursor(arg);
    }
    for (size_t i = 0; i < n; i++) {
        for (; cursors[i] != 0; cursors[i] = next_cursor(arg)) {
            send_release(arg, keys[i], cursors[i]);
        }
    }
}

void hold_release(struct gateway_child *g, unsigned held)
{
    for (uint64_t database = 0; held != 0 && database < KEY_SPACE_DATABASES; database++) {
        child_select(g, database);
        if ((held & HELD_KEYS) != 0) {
            child_scan(g, word_of("*"), release_keys, g);
        }
        if ((held & HELD_FIELDS) != 0) {
            child_scan(g, word_of("*"), release_fields, g);
        }
    }
}
