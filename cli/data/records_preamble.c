// SPDX-License-Identifier: Apache-2.0
/* Looks at the first lines of a file before it is judged. A title or comments above the records are
 * skipped only if what follows leaves no doubt: a JSON record, or a header with `key` and
 * `value`. */
#include "cli/data/records_internal.h"
#include "common/arithmetic.h"
#include "common/decimal.h"

#include <ctype.h>
#include <stdcountof.h>

enum { PREAMBLE_LINES_MAX = 32 };

bool records_is_comment(struct bytes line)
{
    if (line.n > 1 && memchr(line.p, '\r', line.n - 1) != NULL) { /* Records may follow that CR. */
        return false;
    }
    return (line.n >= 1 && line.p[0] == '#') || (line.n >= 2 && memcmp(line.p, "//", 2) == 0);
}

/* In a line with tabs, commas and semicolons may be data. */
static bool is_header(struct bytes line)
{
    const char *separators = memchr(line.p, '\t', line.n) != nullptr ? "\t\r" : ",;\r";
    bool has_key = false, has_value = false;
    size_t begin = 0;

    for (size_t i = 0; i <= line.n; i++) {
        if (i == line.n || (line.p[i] != '\0' && strchr(separators, line.p[i]) != nullptr)) {
            has_key |= records_is_title((struct bytes){line.p + begin, i - begin}, "key");
            has_value |= records_is_title((struct bytes){line.p + begin, i - begin}, "value");
            begin = i + 1;
        }
    }
    return has_key && has_value;
}

static bool begins_with(struct bytes line, const char *text)
{
    return line.n >= strlen(text) && memcmp(line.p, text, strlen(text)) == 0;
}

static bool is_command_name(struct bytes word)
{
    static const char *const commands[] = {
        "set",    "setex",  "psetex",  "setnx", "mset",   "msetnx",  "append", "setrange",
        "setbit", "incrby", "hset",    "hmset", "hsetnx", "hincrby", "lpush",  "rpush",
        "sadd",   "zadd",   "zincrby", "xadd",  "geoadd", "pfadd",   "eval"};

    for (size_t i = 0; i < countof(commands); i++) {
        if (records_is_title(word, commands[i])) {
            return true;
        }
    }
    return false;
}

/* A key may begin with such a word too. So a name and a further argument must follow before any
 * separator, and either the command is in capitals, or the name is no ordinary word. */
static bool is_redis_command(struct bytes line)
{
    struct bytes words[2] = {{line.p, 0}, {line.p, 0}};
    size_t found = 0, begin = 0;

    for (size_t i = 0; i < line.n && found < 2 && strchr("\t,;", line.p[i]) == nullptr; i++) {
        if (line.p[i] == ' ' && i > begin) {
            words[found++] = (struct bytes){line.p + begin, i - begin};
        }
        begin = line.p[i] == ' ' ? i + 1 : begin;
    }
    return words[1].n > 0 && is_command_name(words[0]) &&
           (isupper(words[0].p[1]) || !records_may_be_title(words[1]));
}

/* The protocol of Redis, whose line ends an editor has changed. Otherwise it is an append-only
 * file, which never gets here. */
static bool is_resp(struct bytes first, struct bytes second)
{
    return begins_with(first, "*") && first.n >= 2 && decimal_is_digit(first.p[1]) &&
           begins_with(second, "$") && cells_separators(first) == 0;
}

enum err records_refuse_commands(struct records *r, uint64_t *ret_line, struct explain *why)
{
    uint8_t first[8];
    size_t first_n = 0;
    bool has_comments = false, may_be_commands = true;
    struct line l;

    *ret_line = 0;
    while (lines_next(&r->lines, &l, why) == OK && (*ret_line != 0 || may_be_commands)) {
        const struct bytes line = {l.p, l.n};

        if (l.number == 1) {
            first_n = lesser(l.n, sizeof(first));
            bytes_copy(first, (struct bytes){l.p, first_n});
        } else if (l.number == 2 && is_resp((struct bytes){first, first_n}, line)) {
            *ret_line = 1;
            return records_fault(why, "it looks like the protocol of Redis, as an editor has saved "
                                      "it; save it with CR LF and without a byte-order mark");
        }
        has_comments |= records_is_comment(line);
        *ret_line = *ret_line == 0 && is_redis_command(line) ? l.number : *ret_line;
        /* Comments, and commands such as SELECT 0, may come before one that is recognized. */
        may_be_commands = l.number < PREAMBLE_LINES_MAX && !begins_with(line, "#avocado") &&
                          (records_is_comment(line) || cells_separators(line) == 0);
    }
    lines_rewind(&r->lines);
    if (*ret_line == 0) {
        return OK;
    }
    explain(why,
            "it looks like a Redis command; %s%ssend the file to a gateway with 'redis-cli --pipe "
            "-p PORT < FILE', or name its --format if it has records",
            has_comments ? "delete its comments, " : "",
            r->lines.has_mark || r->lines.ends_in_cr
                ? "save it as UTF-8 with LF and without a byte-order mark, "
                : "");
    return ERR_MALFORMED;
}

void records_look_ahead(struct records *r)
{
    const struct records_options *o = &r->options;
    const bool is_table = records_options_name_table(o);
    bool may_be_json = !is_table && (o->format == RECORDS_AUTO || o->format == RECORDS_JSON);
    bool may_be_table =
        (is_table || o->format == RECORDS_AUTO) && o->separator == 0 && !o->no_header;
    bool has_preamble = false;
    uint64_t header_line = 0;
    struct explain unused; /* The reading that follows meets the same fault. */
    struct line l;

    while (lines_next(&r->lines, &l, &unused) == OK && l.number <= PREAMBLE_LINES_MAX) {
        const struct bytes line = {l.p, l.n};
        const unsigned separators = cells_separators(line);

        if ((may_be_json && records_is_json(line)) || (may_be_table && is_header(line))) {
            header_line = may_be_json && records_is_json(line) ? 0 : l.number;
            r->preamble_lines = has_preamble ? l.number - 1 : 0;
            may_be_json = may_be_table = false;
        }
        /* Without a further line, `key<tab>value` is somebody's first try. */
        r->has_titles |= header_line != 0 && l.number > header_line && l.n > 1;
        r->has_tabs |= memchr(l.p, '\t', l.n) != NULL;
        has_preamble |= l.n > 1;
        may_be_table &= separators == 0 && !r->has_tabs && !begins_with(line, "sep=") &&
                        !begins_with(line, "#avocado");
        may_be_json &= !r->has_tabs && !begins_with(line, "#avocado") && !begins_with(line, "{") &&
                       (separators == 0 || records_is_comment(line));
    }
    lines_rewind(&r->lines);
}
