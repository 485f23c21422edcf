// SPDX-License-Identifier: Apache-2.0
/* Looks at the first lines of a file before it is judged. A title or comments above the records are
 * skipped only if what follows leaves no doubt: a JSON record, or a header with `key` and
 * `value`. */
#include "cli/data/records_internal.h"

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

/* A key may begin with such a word too. So a name and a further argument must follow before any
 * separator, and either the command is in capitals, or the name is no ordinary word. */
bool records_is_redis_command(struct bytes line)
{
    static const char *const commands[] = {"set",  "setex", "psetex", "setnx", "mset",
                                           "hset", "hmset", "lpush",  "rpush", "sadd",
                                           "zadd", "xadd",  "geoadd", "pfadd"};
    struct bytes words[2] = {{line.p, 0}, {line.p, 0}};
    size_t found = 0, begin = 0;
    bool is_command = false;

    for (size_t i = 0; i < line.n && found < 2 && strchr("\t,;", line.p[i]) == nullptr; i++) {
        if (line.p[i] == ' ') {
            words[found++] = (struct bytes){line.p + begin, i - begin};
            begin = i + 1;
        }
    }
    for (size_t i = 0; words[1].n > 0 && i < countof(commands); i++) {
        is_command |= records_is_title(words[0], commands[i]);
    }
    return is_command && (isupper(line.p[1]) || !records_may_be_title(words[1]));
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
