// SPDX-License-Identifier: Apache-2.0
/*
 * The end of avocado-gateway(8) is made from the tables of commands and scripts.
 *
 * usage: gateway_manual PAGE [--write]     checks that it is up to date, or makes it so
 */
#include "gateway/commands/scripts.h"

#include <stdio.h>
#include <stdlib.h>

static const char marker[] = ".\\\" The rest is written by tests/gateway/manual.c.\n";

static void put_command(FILE *f, const struct command *row)
{
    char title[COMMAND_TITLE_MAX], rights[ACCESS_RIGHTS_TEXT];

    if (row->run == NULL) {
        return;
    }
    (void)fprintf(f, ".TP\n.BR \"%s\" \" %s\"\n%s\n", command_title(row, title), row->syntax,
                  row->summary);
    access_rights_format(row->flags & ACCESS_RIGHTS, rights);
    if (rights[0] != '\0') {
        (void)fprintf(f, "Rights: %s.\n", rights);
    }
}

static void put_tables(FILE *f)
{
    static struct command_table table;

    for (size_t i = 0; i < scripts_n; i++) {
        (void)fprintf(f, ".br\n%s\n", scripts[i].origin);
    }
    (void)fputs(".SH COMMANDS\n", f);
    command_table_init(&table);
    for (size_t i = 0; i < table.n; i++) {
        put_command(f, table.rows[i].command);
    }
}

int main(int argc, char **argv)
{
    static char page[256 << 10], wanted[sizeof(page)];
    FILE *f = argc < 2 ? NULL : fopen(argv[1], "re");
    const char *at;

    CHECK(f != NULL && fread(page, 1, sizeof(page) - 1, f) > 0 && fclose(f) == 0);
    at = strstr(page, marker);
    CHECK(at != NULL);
    f = argc > 2 ? fopen(argv[1], "we") : fmemopen(wanted, sizeof(wanted), "w");
    CHECK(f != NULL);
    (void)fprintf(f, "%.*s%s", (int)(at - page), page, marker);
    put_tables(f);
    CHECK(fclose(f) == 0);
    if (argc == 2 && strcmp(page, wanted) != 0) {
        (void)printf("the page differs from the tables; run %s %s --write\n", argv[0], argv[1]);
        return 1;
    }
    return 0;
}
