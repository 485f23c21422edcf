// SPDX-License-Identifier: Apache-2.0
#include "cli/redis/hold.h"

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
    size_t at; /* the argument with the time; 0: it follows this option of SET */
    int64_t unit_ms;
    bool has_conditions;
} forms[] = {
    {"ex", 0, 1000, false},      {"px", 0, 1, false},       {"exat", 0, 1000, false},
    {"pxat", 0, 1, false},       {"expire", 2, 1000, true}, {"pexpire", 2, 1, true},
    {"expireat", 2, 1000, true}, {"pexpireat", 2, 1, true}, {"setex", 2, 1000, false},
    {"psetex", 2, 1, false},     {"restore", 2, 1, false},  {"restore-asking", 2, 1, false},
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

bool hold_command(struct bytes *argv, size_t *argc, uint8_t room[static WORD_INTEGER_MAX])
{
    const struct form *f = find_form(argv[0], false);
    size_t at = f == NULL ? 3 : f->at;
    int64_t ms;

    while (f == NULL && word_is(argv[0], "set") && at < *argc) {
        f = find_form(argv[at], true);
        at += word_is(argv[at], "ifeq") ? 2 : 1;
    }
    if (f == NULL || at >= *argc || !word_to_integer(argv[at], &ms) ||
        __builtin_mul_overflow(ms, f->unit_ms, &ms)) {
        return false;
    }
    argv[at] = word_from_integer(hold_ms(ms) / f->unit_ms, room);
    /* They have held at the source, whose deadlines differ from ours by milliseconds. */
    *argc = f->has_conditions ? at + 1 : *argc;
    return hold_ms(ms) != ms;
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

void hold_release(struct gateway_child *g)
{
    for (uint64_t database = 0; database < KEY_SPACE_DATABASES; database++) {
        child_select(g, database);
        child_scan(g, word_of("*"), release_keys, g);
    }
    (void)child_drain(g);
}
