// SPDX-License-Identifier: Apache-2.0
/* ACL shows a connection its own user. Users are changed with `avocado client`. */
#include "gateway/commands/server/admin.h"
#include "gateway/commands/server/audit.h"
#include "gateway/commands/server/categories.h"

static void cmd_acl_whoami(struct call *c)
{
    reply_text(&c->reply, c->session->user->name);
}

static void cmd_acl_users(struct call *c)
{
    reply_array(&c->reply, 1);
    cmd_acl_whoami(c);
}

static void cmd_acl_list(struct call *c)
{
    const struct user *u = c->session->user;
    const struct command_table *t = &c->session->engine->table;
    struct buffer line = {.memory = &c->session->memory};
    char rule[ACCESS_RULE_TEXT];

    buffer_format(&line, "user %s on%s", u->name,
                  u->copied.access.rules_n == 0 ? " ~* &* +@all" : "");
    for (unsigned i = 0; i < u->copied.access.rules_n; i++) {
        buffer_append(&line, word_of(" "));
        buffer_append(&line, (struct bytes){(const uint8_t *)rule,
                                            access_format_typed(&u->copied.access, i, rule)});
    }
    for (size_t i = 0; i < t->n; i++) {
        if (command_mask_has(&u->copied.denied, i) && t->rows[i].command->run != NULL) {
            buffer_format(&line, " -%s", t->rows[i].command->name);
        }
    }
    reply_array(&c->reply, 1);
    reply_bulk(&c->reply, buffer_bytes(&line));
    buffer_clear(&line);
}

static void reply_members(struct call *c, size_t category)
{
    const struct command_table *t = &c->session->engine->table;
    struct reply names = {.buffer.memory = &c->session->memory};
    size_t n = 0;

    for (const struct table_row *row = t->rows; row < t->rows + t->n; row++) {
        if (row->command->run != NULL && row->command->run != cmd_refuse &&
            category_has(category, row)) {
            reply_text(&names, row->command->name);
            n++;
        }
    }
    reply_array(&c->reply, n);
    buffer_move(&c->reply.buffer, &names.buffer);
}

static void cmd_acl_cat(struct call *c)
{
    if (c->argc > 3) {
        call_fail_arity(c);
    } else if (c->argc == 2) {
        reply_array(&c->reply, CATEGORIES);
        for (size_t i = 0; i < CATEGORIES; i++) {
            reply_text(&c->reply, category_name(i) + 1);
        }
    } else if (category_find(c->argv[2]) == CATEGORIES) {
        reply_error(&c->reply, "ERR Unknown category '%.*s'", WORD_QUOTE(c->argv[2]));
    } else {
        reply_members(c, category_find(c->argv[2]));
    }
}

static const struct command rows[] = {
    {"acl", -2, KEYS_NONE, COMMAND_CONTAINER, CAT_ADMIN, NULL, "",
     "Commands about the connection's user."},
    {"acl|cat", -2, KEYS_NONE, 0, CAT_SLOW, cmd_acl_cat, "[category]",
     "Lists the categories, or the commands of one."},
    {"acl|deluser", -3, KEYS_NONE, COMMAND_NO_EFFECT, CAT_ADMIN, cmd_refuse, "name...",
     "Users are removed with `avocado client`."},
    {"acl|help", 2, KEYS_NONE, 0, CAT_SLOW, cmd_help, "", "Lists the subcommands."},
    {"acl|list", 2, KEYS_NONE, 0, CAT_ADMIN, cmd_acl_list, "", "Shows the rules of this user."},
    {"acl|log", -2, KEYS_NONE, 0, CAT_ADMIN, cmd_acl_log, "[count | RESET]",
     "Shows failed logins, denials and flushes at this gateway."},
    {"acl|setuser", -3, KEYS_NONE, COMMAND_NO_EFFECT, CAT_ADMIN, cmd_refuse, "name [rule...]",
     "Users are made and changed with `avocado client`."},
    {"acl|users", 2, KEYS_NONE, 0, CAT_ADMIN, cmd_acl_users, "", "Lists this user."},
    {"acl|whoami", 2, KEYS_NONE, 0, CAT_SLOW, cmd_acl_whoami, "", "Names this user."},
};

const struct family acl_family = {
    .group = "server", FAMILY_COMMANDS(rows), .end_engine = audit_end};
