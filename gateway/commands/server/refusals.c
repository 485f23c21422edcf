// SPDX-License-Identifier: Apache-2.0
/* The commands of Redis that Avocado does not have. Each says why, and what to use. */
#include "gateway/commands/connection/client.h"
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
    reply_modules(&c->reply);
}

#define REFUSED_WITH(flags, name, categories, why)                                                 \
    {name, -1, KEYS_NONE, COMMAND_NO_EFFECT | (flags), categories, cmd_refuse, "", why}
#define REFUSED(name, categories, why) REFUSED_WITH(0, name, categories, why)

static const struct command rows[] = {
    REFUSED("bgrewriteaof", CAT_ADMIN, "Data reaches disks by durable mode and `avocado backup`."),
    REFUSED("bgsave", CAT_ADMIN, "Data reaches disks by durable mode and `avocado backup`."),
    REFUSED("debug", CAT_ADMIN, "A client cannot reach into the gateway or the replicas."),
    REFUSED("failover", CAT_ADMIN, "There is no leader that could hand over."),
    REFUSED("ft.config", CAT_SEARCH, "The limits of searches are flags of the gateway."),
    REFUSED("ft.dictadd", CAT_SEARCH, "There is no spelling correction."),
    REFUSED("ft.dictdel", CAT_SEARCH, "There is no spelling correction."),
    REFUSED("ft.dictdump", CAT_SEARCH, "There is no spelling correction."),
    REFUSED("ft.drop", CAT_SEARCH, "Use FT.DROPINDEX."),
    REFUSED("ft.explain", CAT_SEARCH, "Every search is a scan, and has no plan."),
    REFUSED("ft.explaincli", CAT_SEARCH, "Every search is a scan, and has no plan."),
    REFUSED("ft.hybrid", CAT_SEARCH, "Use FT.AGGREGATE with ADDSCORES and a KNN query."),
    REFUSED("ft.profile", CAT_SEARCH, "Every search is a scan, and has no plan."),
    REFUSED("ft.spellcheck", CAT_SEARCH, "There is no spelling correction."),
    REFUSED("ft.sugadd", CAT_SEARCH, "There are no suggestions; use a prefix query."),
    REFUSED("ft.sugdel", CAT_SEARCH, "There are no suggestions; use a prefix query."),
    REFUSED("ft.sugget", CAT_SEARCH, "There are no suggestions; use a prefix query."),
    REFUSED("ft.suglen", CAT_SEARCH, "There are no suggestions; use a prefix query."),
    REFUSED("ft.syndump", CAT_SEARCH, "There are no synonyms; name the words with |."),
    REFUSED("ft.synupdate", CAT_SEARCH, "There are no synonyms; name the words with |."),
    REFUSED("ft.tagvals", CAT_SEARCH, "Use FT.AGGREGATE with GROUPBY."),
    REFUSED("lastsave", CAT_ADMIN | CAT_FAST,
            "Data reaches disks by durable mode and `avocado backup`."),
    REFUSED("lolwut", CAT_FAST, "There is no picture; INFO has the version."),
    REFUSED("migrate", CAT_DANGEROUS,
            "A gateway connects to no other server. Use DUMP, or `avocado export`."),
    {"module", -2, KEYS_NONE, COMMAND_CONTAINER, CAT_ADMIN, NULL, "", "Commands about modules."},
    {"module|help", 2, KEYS_NONE, 0, CAT_SLOW, cmd_help, "", "Lists the subcommands."},
    {"module|list", 2, KEYS_NONE, 0, CAT_ADMIN, cmd_module_list, "",
     "Names `search` and `ReJSON`, which are built in."},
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
    REFUSED("vadd", CAT_SEARCH, "There are no vector sets; use an index with a VECTOR field."),
    REFUSED("vsim", CAT_SEARCH, "There are no vector sets; use an index with a VECTOR field."),
};

const struct family refusals_family = {.group = "server", FAMILY_COMMANDS(rows)};
