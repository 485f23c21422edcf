// SPDX-License-Identifier: Apache-2.0
/* HELP lists the subcommands of its container from the table of commands. */
#include "gateway/engine/call.h"

void cmd_help(struct call *c)
{
    const struct command_table *table = &c->session->engine->table;
    const struct table_row *container = command_find(table, c->argv, 1);
    struct buffer line = {.memory = &c->session->memory};
    char title[COMMAND_TITLE_MAX];
    size_t n;

    CHECK(container != NULL);
    n = command_subcommands_n(table, container);
    reply_array(&c->reply, n);
    for (size_t i = 1; i <= n; i++) {
        const struct command *sub = container[i].command;

        buffer_format(&line, "%s%s%s: %s", command_title(sub, title),
                      sub->syntax[0] == '\0' ? "" : " ", sub->syntax, sub->summary);
        reply_bulk(&c->reply, buffer_bytes(&line));
        buffer_clear(&line);
    }
}
