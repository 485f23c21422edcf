// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/rewrite.h"

#include <stdckdint.h>
#include <stdcountof.h>

bool word_is_one_of(struct bytes word, const char *const *names)
{
    while (*names != NULL && !word_is(word, *names)) {
        names++;
    }
    return *names != NULL;
}

static void remove_arguments(struct bytes *argv, size_t *argc, size_t at, size_t n)
{
    *argc -= n;
    memmove(argv + at, argv + at + n, (*argc - at) * sizeof(*argv));
}

/* Approximate trimming arrives with its exact result, but keeps its LIMIT. The options against
 * duplicates have done their work at the source. Returns the index behind the options. */
static size_t rewrite_stream_options(struct bytes *argv, size_t *argc)
{
    size_t at = 2;

    while (at + 1 < *argc) {
        const size_t n = IS_ONE_OF(argv[at], "limit", "idmpauto") ? 2
                         : word_is(argv[at], "idmp")              ? 3
                                                                  : 0;

        if (n > 0 && at + n <= *argc) {
            remove_arguments(argv, argc, at, n);
        } else if (IS_ONE_OF(argv[at], "maxlen", "minid")) {
            at += IS_ONE_OF(argv[at + 1], "=", "~") ? 3 : 2;
        } else if (IS_ONE_OF(argv[at], "nomkstream", "keepref", "delref", "acked")) {
            at++;
        } else {
            break;
        }
    }
    return at;
}

/* Redis 8 also takes options behind the fields, and passes them on in that place. */
static void move_options_before_fields(struct bytes *argv, size_t argc, size_t step)
{
    size_t at = 2;
    int64_t n;

    while (at + 1 < argc && !word_is(argv[at], "fields")) {
        at++;
    }
    if (at + 1 >= argc || !word_to_integer(argv[at + 1], &n) || (uint64_t)n > argc) {
        return;
    }
    for (const size_t length = 2 + (size_t)n * step; at + length < argc; at++) {
        const struct bytes option = argv[at + length];

        memmove(argv + at + 1, argv + at, length * sizeof(*argv));
        argv[at] = option;
    }
}

/* XNACK releases pending entries. As in a snapshot, they go to the consumer "". The arguments are
 * those of XNACK behind its key. */
static const char XNACK[] =
    "local key, group, mode = KEYS[1], ARGV[1], ARGV[2]:lower()\n"
    "local at, first, last, forces, count = 3\n"
    "while ARGV[at] do\n"
    "  local word = ARGV[at]:lower()\n"
    "  if word == 'ids' then first, last = at + 2, at + 1 + ARGV[at + 1] at = last\n"
    "  elseif word == 'retrycount' then at = at + 1 count = ARGV[at]\n"
    "  else forces = true end\n"
    "  at = at + 1\n"
    "end\n"
    "for i = first, last do\n"
    "  local id = ARGV[i]:find('-') and ARGV[i] or ARGV[i] .. '-0'\n"
    "  local old = redis.call('xpending', key, group, id, id, 1)[1]\n"
    "  if old or forces then\n"
    "    local n = math.max((old and old[4] or 0) - (mode == 'silent' and 1 or 0), 0)\n"
    "    n = count or ((mode == 'fatal' or n > 2^53) and '9223372036854775807') or n\n"
    "    redis.call('xclaim', key, group, '', 0, id, 'time', 0, 'retrycount', n, 'force',\n"
    "               'avocado.keep')\n"
    "  end\n"
    "end";

bool rewrite_has_made_script(struct bytes script)
{
    return script.p == (const uint8_t *)XNACK;
}

bool rewrite_command(struct bytes *argv, size_t *argc, bool is_of_redis_6)
{
    if (IS_ONE_OF(argv[0], "xadd", "xtrim")) {
        const size_t at = rewrite_stream_options(argv, argc);

        /* An entry that was added arrives with its id. Only a duplicate keeps the "*". */
        return at >= *argc || !word_is(argv[at], "*");
    }
    if (IS_ONE_OF(argv[0], "hsetex", "hpexpireat")) {
        move_options_before_fields(argv, *argc, word_is(argv[0], "hsetex") ? 2 : 1);
    } else if (word_is(argv[0], "restore-asking")) {
        argv[0] = word_of("RESTORE");
    } else if (is_of_redis_6 && word_is(argv[0], "xclaim")) {
        argv[(*argc)++] = word_of("AVOCADO.KEEP"); /* It also claims messages that were deleted. */
    } else if (word_is(argv[0], "decrby") && *argc == 3 &&
               word_is(argv[2], "-9223372036854775808")) {
        argv[0] = word_of("INCRBY"); /* Only Redis 6 takes this number, whose negation overflows. */
    } else if (word_is(argv[0], "xnack")) {
        memmove(argv + 3, argv + 1, (*argc - 1) * sizeof(*argv));
        argv[0] = word_of("EVAL");
        argv[1] = word_of(XNACK);
        argv[2] = word_of("1");
        *argc += 2;
    }
    return true;
}

static bool has_word(const struct bytes *argv, size_t from, size_t argc, const char *word)
{
    while (from < argc && !word_is(argv[from], word)) {
        from++;
    }
    return from < argc;
}

const char *rewrite_find_uncertainty(const struct bytes *argv, size_t argc)
{
    if (word_is(argv[0], "sort") && has_word(argv, 2, argc, "by") &&
        has_word(argv, 2, argc, "alpha")) {
        return "SORT with BY and ALPHA stores equal elements in any order";
    }
    if (IS_ONE_OF(argv[0], "eval", "evalsha")) {
        return "the source replicates scripts instead of their effects";
    }
    return nullptr;
}

/* ---- deadlines ---- */

int64_t date_shift(int64_t date_ms, int64_t by_ms)
{
    int64_t sum;

    if (ckd_add(&sum, date_ms, by_ms)) {
        return by_ms > 0 ? INT64_MAX : 1;
    }
    return sum > 0 ? sum : 1;
}

/* Redis 7 sends only dates in milliseconds. Redis 6 sends what its client has said. */
static const struct form {
    const char *name;
    bool is_option, is_duration;
    int64_t unit_ms;
} forms[] = {
    {"pxat", true, false, 1},         {"px", true, true, 1},           {"exat", true, false, 1000},
    {"ex", true, true, 1000},         {"pexpireat", false, false, 1},  {"pexpire", false, true, 1},
    {"expireat", false, false, 1000}, {"expire", false, true, 1000},   {"psetex", false, true, 1},
    {"setex", false, true, 1000},     {"hpexpireat", false, false, 1}, {"restore", false, true, 1},
};

static const struct form *find_form(struct bytes word, bool is_option)
{
    for (size_t i = 0; i < countof(forms); i++) {
        if (forms[i].is_option == is_option && word_is(word, forms[i].name)) {
            return &forms[i];
        }
    }
    return nullptr;
}

/* Where the options of a command begin, if they may have a time. Otherwise argc. */
static size_t first_option(const struct bytes *argv, size_t argc)
{
    int64_t n;

    if (word_is(argv[0], "msetex") && argc > 1 && word_to_integer(argv[1], &n) &&
        (uint64_t)n < argc) {
        return 2 + 2 * (size_t)n;
    }
    if (word_is(argv[0], "set")) {
        return 3;
    }
    return IS_ONE_OF(argv[0], "hsetex", "hgetex") ? 2 : argc;
}

/* Returns false if the command has no list of fields. */
static bool find_fields(struct bytes *argv, size_t *argc, struct command_date *date)
{
    static const char *const conditions[] = {"nx", "xx", "gt", "lt"};
    size_t at = date->at + 1;

    while (at < *argc && !word_is(argv[at], "fields")) {
        at++;
    }
    if (at + 2 >= *argc) {
        return false;
    }
    if (word_is(argv[0], "hpexpireat")) {
        for (size_t i = 0; i < countof(conditions); i++) {
            date->conditions |= (unsigned)has_word(argv, date->at + 1, at, conditions[i]) << i;
        }
        remove_arguments(argv, argc, date->at + 1, at - date->at - 1);
        at = date->at + 1;
    }
    date->first_field = at + 2;
    return true;
}

static void rewrite_key_command(struct bytes *argv, size_t *argc, struct command_date *date)
{
    if (word_is(argv[0], "restore")) {
        date->is_duration = !has_word(argv, 4, *argc, "absttl");
        if (date->is_duration) {
            argv[(*argc)++] = word_of("ABSTTL");
        }
    } else if (IS_ONE_OF(argv[0], "setex", "psetex") && *argc == 4) {
        argv[0] = word_of("SET");
        argv[2] = argv[3];
        argv[3] = word_of("PXAT");
        date->at = (*argc)++;
    } else if (!IS_ONE_OF(argv[0], "setex", "psetex")) {
        /* Its conditions have held at the source, and the cluster may store other dates. */
        argv[0] = word_of("PEXPIREAT");
        *argc = 3;
    }
}

bool rewrite_to_date(struct bytes *argv, size_t *argc, struct command_date *ret)
{
    const struct form *f = find_form(argv[0], false);
    size_t at = f == nullptr ? first_option(argv, *argc) : 2;
    int64_t ms;

    while (f == nullptr && at < *argc && !word_is(argv[at], "fields")) {
        f = find_form(argv[at], true);
        at += IS_ONE_OF(argv[at], "ifeq", "ifne", "ifdeq", "ifdne") ? 2 : 1;
    }
    if (f == nullptr || at >= *argc || !word_to_integer(argv[at], &ms) || ms <= 0 ||
        ckd_mul(&ms, ms, f->unit_ms)) {
        return false;
    }
    *ret = (struct command_date){.at = at, .ms = ms, .is_duration = f->is_duration};
    if (word_lower(argv[0].p[0]) == 'h') {
        if (!find_fields(argv, argc, ret)) {
            return false;
        }
    } else if (!f->is_option) {
        rewrite_key_command(argv, argc, ret);
    }
    if (f->is_option) {
        argv[at - 1] = word_of("PXAT");
    }
    return true;
}
