// SPDX-License-Identifier: Apache-2.0
/* ACL shows a connection its own user. Users are changed with `avocado client`. */
#include "gateway/commands/server/admin.h"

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
    struct buffer line = {.memory = &c->session->memory};
    char rule[ACCESS_RULE_TEXT];

    buffer_format(&line, "user %s on%s", u->name, u->access.rules_n == 0 ? " ~* &* +@all" : "");
    for (unsigned i = 0; i < u->access.rules_n; i++) {
        buffer_append(&line, word_of(" "));
        buffer_append(
            &line, (struct bytes){(const uint8_t *)rule, access_format_typed(&u->access, i, rule)});
    }
    reply_array(&c->reply, 1);
    reply_bulk(&c->reply, buffer_bytes(&line));
    buffer_clear(&line);
}

static const struct command rows[] = {
    {"acl", -2, KEYS_NONE, COMMAND_CONTAINER, NULL, "", "Commands about the connection's user."},
    {"acl|deluser", -3, KEYS_NONE, COMMAND_NO_EFFECT, cmd_refuse, "name...",
     "Users are removed with `avocado client`."},
    {"acl|help", 2, KEYS_NONE, 0, cmd_help, "", "Lists the subcommands."},
    {"acl|list", 2, KEYS_NONE, 0, cmd_acl_list, "", "Shows the rules of this user."},
    {"acl|setuser", -3, KEYS_NONE, COMMAND_NO_EFFECT, cmd_refuse, "name [rule...]",
     "Users are made and changed with `avocado client`."},
    {"acl|users", 2, KEYS_NONE, 0, cmd_acl_users, "", "Lists this user."},
    {"acl|whoami", 2, KEYS_NONE, 0, cmd_acl_whoami, "", "Names this user."},
};

const struct family acl_family = {.group = "server", FAMILY_COMMANDS(rows)};
