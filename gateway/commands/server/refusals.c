// SPDX-License-Identifier: Apache-2.0
/* The commands of Redis that Avocado does not have. Each says why, and what to use. */
#include "gateway/commands/server/admin.h"

void cmd_refuse(struct call *c)
{
    char title[COMMAND_TITLE_MAX];

    c->session->engine->counters.commands_unknown++;
    /* Libraries that probe for a command look for the first words. */
    reply_error(&c->reply, "ERR unknown command '%s': %s", command_title(c->command, title),
                c->command->summary);
}

static void cmd_module_list(struct call *c)
{
    reply_array(&c->reply, 0);
}

#define REFUSED_WITH(flags, name, categories, why)                                                 \
    {name, -1, KEYS_NONE, COMMAND_NO_EFFECT | (flags), categories, cmd_refuse, "", why}
#define REFUSED(name, categories, why) REFUSED_WITH(0, name, categories, why)

static const struct command rows[] = {
    REFUSED("bgrewriteaof", CAT_ADMIN, "Data reaches disks by durable mode and `avocado backup`."),
    REFUSED("bgsave", CAT_ADMIN, "Data reaches disks by durable mode and `avocado backup`."),
    REFUSED("debug", CAT_ADMIN, "A client cannot reach into the gateway or the replicas."),
    REFUSED("failover", CAT_ADMIN, "There is no leader that could hand over."),
    REFUSED("lastsave", CAT_ADMIN | CAT_FAST,
            "Data reaches disks by durable mode and `avocado backup`."),
    REFUSED("lolwut", CAT_FAST, "There is no picture; INFO has the version."),
    REFUSED("migrate", CAT_DANGEROUS,
            "A gateway connects to no other server. Use DUMP, or `avocado export`."),
    {"module", -2, KEYS_NONE, COMMAND_CONTAINER, CAT_ADMIN, NULL, "", "Commands about modules."},
    {"module|help", 2, KEYS_NONE, 0, CAT_SLOW, cmd_help, "", "Lists the subcommands."},
    {"module|list", 2, KEYS_NONE, 0, CAT_ADMIN, cmd_module_list, "", "Returns an empty list."},
    REFUSED("module|load", CAT_ADMIN, "The gateway loads no code but Lua."),
    REFUSED("module|loadex", CAT_ADMIN, "The gateway loads no code but Lua."),
    REFUSED("module|unload", CAT_ADMIN, "The gateway loads no code but Lua."),
    REFUSED("pfdebug", CAT_ADMIN, "It serves only the tests of Redis."),
    REFUSED("pfselftest", CAT_ADMIN, "It serves only the tests of Redis."),
    REFUSED_WITH(COMMAND_NO_MULTI, "psync", CAT_ADMIN,
                 "Replicas have no leader, and only attested members copy their data."),
    REFUSED("replconf", CAT_ADMIN,
            "Replicas have no leader, and only attested members copy their data."),
    REFUSED("replicaof", CAT_ADMIN, "To follow a Redis, use `avocado import redis://HOST`."),
    REFUSED("restore-asking", CAT_DANGEROUS, "Slots never move between gateways. Use RESTORE."),
    REFUSED_WITH(COMMAND_NO_MULTI, "save", CAT_ADMIN,
                 "Data reaches disks by durable mode and `avocado backup`."),
    REFUSED_WITH(COMMAND_NO_MULTI, "shutdown", CAT_ADMIN,
                 "A client cannot stop the gateway. Use `avocado down` or SIGTERM."),
    REFUSED("slaveof", CAT_ADMIN, "To follow a Redis, use `avocado import redis://HOST`."),
    REFUSED_WITH(COMMAND_NO_MULTI, "sync", CAT_ADMIN,
                 "Replicas have no leader, and only attested members copy their data."),
};

const struct family refusals_family = {.group = "server", FAMILY_COMMANDS(rows)};
