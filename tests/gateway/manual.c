// SPDX-License-Identifier: Apache-2.0
/*
 * The ends of avocado-gateway(8) and of redis-commands.md are made from the table of commands.
 *
 * usage: gateway_manual PAGE [--write]     checks that it is up to date, or makes it so
 */
#include "common/check.h"
#include "gateway/commands/commands.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/table.h"

#include <stdio.h>
#include <stdlib.h>

enum { COLUMNS = 100 };

static const char marker[] = "The rest is written by tests/gateway/manual.c.";
static struct command_table table;

static bool works(const struct command *command)
{
    return (command->flags & COMMAND_NO_EFFECT) == 0;
}

/* A backslash at the end of a line joins it to the next. */
static void put_syntax(FILE *f, const char *syntax)
{
    enum { FOLD_AT = 64 };

    for (size_t column = 0; *syntax != '\0'; syntax++, column++) {
        if (column > FOLD_AT && syntax[-1] == ' ') {
            (void)fputs("\\\n", f);
            column = 0;
        }
        (void)fputc(*syntax, f);
    }
}

static void put_manual(FILE *f)
{
    (void)fputs(".SH COMMANDS\n", f);
    for (size_t i = 0; i < table.n; i++) {
        const struct command *row = table.rows[i].command;
        char title[COMMAND_TITLE_MAX], rights[ACCESS_RIGHTS_TEXT];

        if (row->run == NULL || !works(row)) {
            continue;
        }
        (void)fprintf(f, ".TP\n.BR \"%s\" \" ", command_title(row, title));
        put_syntax(f, row->syntax);
        (void)fprintf(f, "\"\n%s\n", row->summary);
        access_rights_format(row->flags & ACCESS_RIGHTS, rights);
        if (rights[0] != '\0') {
            (void)fprintf(f, "Rights: %s.\n", rights);
        }
    }
}

static void put_group(FILE *f, const char *group)
{
    int column = fprintf(f, "- **%s**:", group);
    char title[COMMAND_TITLE_MAX];

    for (size_t i = 0; i < table.n; i++) {
        const struct command *row = table.rows[i].command;

        if (strcmp(table.rows[i].family->group, group) == 0 && works(row) &&
            !command_is_subcommand(row)) {
            if (column + 1 + (int)strlen(row->name) > COLUMNS) {
                column = fprintf(f, "\n ") - 1;
            }
            column += fprintf(f, " %s", command_title(row, title));
        }
    }
    (void)fputs("\n", f);
}

/* NULL: there is none. */
static const char *group_after(const char *last)
{
    const char *next = NULL;

    for (size_t i = 0; i < table.n; i++) {
        const char *group = table.rows[i].family->group;

        if (strcmp(group, last) > 0 && (next == NULL || strcmp(group, next) < 0)) {
            next = group;
        }
    }
    return next;
}

static void put_list(FILE *f)
{
    char title[COMMAND_TITLE_MAX];

    (void)fputs("\n## Commands that work\n\n", f);
    for (const char *group = group_after(""); group != NULL; group = group_after(group)) {
        put_group(f, group);
    }
    (void)fputs(
        "\n## Commands that are refused, or have no effect\n\n| command | why |\n|---|---|\n", f);
    for (size_t i = 0; i < table.n; i++) {
        const struct command *row = table.rows[i].command;

        if (!works(row)) {
            (void)fprintf(f, "| %s | %s |\n", command_title(row, title), row->summary);
        }
    }
}

int main(int argc, char **argv)
{
    static char page[256 << 10], wanted[sizeof(page)];
    FILE *f = argc < 2 ? NULL : fopen(argv[1], "re");
    const char *at;

    CHECK(f != NULL && fread(page, 1, sizeof(page) - 1, f) > 0 && fclose(f) == 0);
    at = strstr(page, marker);
    CHECK(at != NULL && (at = strchr(at, '\n')) != NULL);
    f = argc > 2 ? fopen(argv[1], "we") : fmemopen(wanted, sizeof(wanted), "w");
    CHECK(f != NULL);
    (void)fprintf(f, "%.*s\n", (int)(at - page), page);
    command_table_init(&table, redis_commands.families);
    if (page[0] == '#') {
        put_list(f);
    } else {
        put_manual(f);
    }
    CHECK(fclose(f) == 0);
    if (argc == 2 && strcmp(page, wanted) != 0) {
        (void)printf("the page differs from the tables; run %s %s --write\n", argv[0], argv[1]);
        return 1;
    }
    return 0;
}
