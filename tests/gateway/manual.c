// SPDX-License-Identifier: Apache-2.0
/*
 * The ends of avocado-gateway(8) and of redis-commands.md are made from the table of commands,
 * and the manual's settings from gateway/engine/settings.def.
 *
 * usage: gateway_manual PAGE [--write]     checks that it is up to date, or makes it so
 */
#include "common/check.h"
#include "gateway/commands/commands.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/table.h"

#include <ctype.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

enum { COLUMNS = 100 };

static const char marker[] = "The rest is written by tests/gateway/manual.c.";
static const char settings_marker[] = "from gateway/engine/settings.def.\n";
static struct command_table table;
static bool is_help_wrong;

static const struct entry_text {
    const char *flag, *value, *config_name, *help, *details;
    long long initial, min, max;
} settings[] = {
#define FLAG_SETTING(flag, member, help, details) {flag, "", NULL, help, details, 0, 0, 0},
#define TEXT_SETTING(flag, value, member, help, details)                                           \
    {flag, value, NULL, help, details, 0, 0, 0},
#define CHOICE_SETTING TEXT_SETTING
#define PARSED_SETTING TEXT_SETTING
#define NUMBER_SETTING(flag, value, member, initial, min, max, config_name, help, details)         \
    {flag, value, config_name, help, details, initial, min, max},
#define USER_SETTING(config_name, member, initial, details)                                        \
    {NULL, "", config_name, "", details, initial, 0, 0},
#include "gateway/engine/settings.def"
};

/* Writes a paragraph in short lines. Text between backquotes becomes bold. */
static void put_text(FILE *f, const char *text)
{
    enum { FOLD_AT = 72 };
    bool is_bold = false;
    int column = 0;

    for (const char *p = text; *p != '\0'; p++) {
        if (*p == '`') {
            is_bold = !is_bold;
            column += fprintf(f, "\\f%c", is_bold ? 'B' : 'P');
        } else if (*p == ' ' && column > FOLD_AT) {
            column = 0;
            (void)fputc('\n', f);
        } else {
            column += fprintf(f, "%s%c", *p == '-' ? "\\" : "", *p);
        }
    }
    (void)fputs(text[0] == '\0' ? "" : "\n", f);
}

static void put_option(FILE *f, const struct entry_text *s)
{
    char text[256];

    (void)snprintf(text, sizeof(text), "`--%s`%s%s", s->flag, s->value[0] == '\0' ? "" : " ",
                   s->value);
    put_text(f, text);
    (void)snprintf(text, sizeof(text), "%c%s.", toupper((unsigned char)s->help[0]), s->help + 1);
    put_text(f, text);
    put_text(f, s->details);
    if (s->max != 0) {
        (void)fprintf(f, "The range is %lld to %lld.\n", s->min, s->max);
    }
    if (s->config_name != NULL) {
        (void)fprintf(f, "CONFIG GET shows it as \\fB%s\\fP.\n", s->config_name);
    }
    (void)snprintf(text, sizeof(text), "(default %lld)", s->initial);
    if (s->initial != 0 && strstr(s->help, text) == NULL) {
        (void)printf("the help of --%s must say \"%s\"\n", s->flag, text);
        is_help_wrong = true;
    }
}

static void put_settings(FILE *f)
{
    const struct entry_text *const end = settings + countof(settings);

    for (const struct entry_text *s = settings; s < end; s++) {
        if (s->flag != NULL) {
            (void)fputs(".TP\n", f);
            put_option(f, s);
        }
    }
    (void)fputs(".SH CONFIG\n", f);
    put_text(f, "CONFIG SET changes `notify-keyspace-events` and the following settings, for one "
                "user at one gateway.");
    for (const struct entry_text *s = settings; s < end; s++) {
        if (s->flag == NULL) {
            (void)fprintf(f, ".TP\n.B %s\n", s->config_name);
            put_text(f, s->details);
            (void)fprintf(f, "The default is %lld.\n", s->initial);
        }
    }
}

/* Copies the page up to its settings and writes those. Returns the text that follows them. */
static const char *put_head(FILE *f, const char *page)
{
    const char *at = strstr(page, settings_marker), *rest = strstr(page, ".SH USERS\n");

    CHECK(at != NULL && rest != NULL);
    (void)fprintf(f, "%.*s%s", (int)(at - page), page, settings_marker);
    put_settings(f);
    return rest;
}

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
    const char *at, *kept;

    CHECK(f != NULL && fread(page, 1, sizeof(page) - 1, f) > 0 && fclose(f) == 0);
    at = strstr(page, marker);
    CHECK(at != NULL && (at = strchr(at, '\n')) != NULL);
    f = argc > 2 ? fopen(argv[1], "we") : fmemopen(wanted, sizeof(wanted), "w");
    CHECK(f != NULL);
    kept = page[0] == '#' ? page : put_head(f, page);
    (void)fprintf(f, "%.*s\n", (int)(at - kept), kept);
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
    return is_help_wrong;
}
