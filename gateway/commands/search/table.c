// SPDX-License-Identifier: Apache-2.0
/* The rows of the FT commands. */
#include "gateway/commands/search/indexes.h"

enum {
    READS = COMMAND_READ | COMMAND_OPENS | COMMAND_APART | COMMAND_NO_MULTI | COMMAND_NO_SCRIPT,
    WRITES = READS | COMMAND_WRITE,
};

static bool admits(struct call *c)
{
    if ((c->command->flags & COMMAND_OPENS) == 0) {
        return true;
    }
    if (c->database != 0) {
        reply_error(&c->reply, "ERR indexes exist only in database 0; send SELECT 0 first");
        return false;
    }
    if (!user_may_search(c->session->user)) {
        reply_error(&c->reply,
                    "NOPERM User %s has no permissions to run the '%s' command: that takes the "
                    "rights 'read' and 'scan' on the prefixes of an index",
                    c->session->user->name, c->command->name);
        return false;
    }
    return true;
}

/* The gateway's own reads fill memory that only it has. */
static bool stays_local(const struct call *)
{
    return true;
}

static const struct command rows[] = {
    {"avocado.document", 3, KEYS_FIRST, COMMAND_READ | COMMAND_READS_TTL | COMMAND_NO_SCRIPT,
     CAT_SEARCH, cmd_read_document, "key number",
     "The gateway reads documents for a search by it."},
    {"ft._list", 1, KEYS_NONE, READS, CAT_SEARCH, cmd_ft_list, "",
     "Names the indexes whose keys the user may all read."},
    {"ft.aggregate", -3, KEYS_NONE, READS | COMMAND_VARIANT_A, CAT_SEARCH, cmd_ft_search,
     "index query [option ...]", "Groups, computes and sorts what a query finds."},
    {"ft.aliasadd", 3, KEYS_NONE, WRITES, CAT_SEARCH, cmd_ft_aliasadd, "alias index",
     "Gives an index a further name."},
    {"ft.aliasdel", 2, KEYS_NONE, WRITES, CAT_SEARCH, cmd_ft_aliasdel, "alias",
     "Removes such a name."},
    {"ft.aliasupdate", 3, KEYS_NONE, WRITES | COMMAND_VARIANT_A, CAT_SEARCH, cmd_ft_aliasadd,
     "alias index", "Adds such a name, or moves it to this index."},
    {"ft.alter", -6, KEYS_NONE, WRITES, CAT_SEARCH, cmd_ft_alter, "index SCHEMA ADD field type ...",
     "Adds fields to an index."},
    {"ft.create", -5, KEYS_NONE, WRITES, CAT_SEARCH, cmd_ft_create,
     "index [ON HASH|JSON] [PREFIX n prefix ...] [option ...] SCHEMA field type ...",
     "Defines an index."},
    {"ft.cursor", -2, KEYS_NONE, COMMAND_CONTAINER, CAT_SEARCH, nullptr, "",
     "Commands about the cursors of FT.AGGREGATE."},
    {"ft.cursor|del", 4, KEYS_NONE, READS, CAT_SEARCH, cmd_ft_cursor_del, "index cursor",
     "Ends a cursor."},
    {"ft.cursor|help", 2, KEYS_NONE, 0, CAT_SEARCH, cmd_help, "", "Lists the subcommands."},
    {"ft.cursor|read", -4, KEYS_NONE, READS, CAT_SEARCH, cmd_ft_cursor_read,
     "index cursor [COUNT n]", "Returns further records, at the gateway that made the cursor."},
    {"ft.dropindex", -2, KEYS_NONE, WRITES, CAT_SEARCH | CAT_DANGEROUS, cmd_ft_dropindex,
     "index [DD]", "Removes an index, and with DD its documents."},
    {"ft.info", 2, KEYS_NONE, READS, CAT_SEARCH, cmd_ft_info, "index",
     "Describes an index, and counts its documents."},
    {"ft.search", -3, KEYS_NONE, READS, CAT_SEARCH, cmd_ft_search, "index query [option ...]",
     "Finds documents. It sees every write that was acknowledged before it."},
};

const struct family search_family = {
    "search",         FAMILY_COMMANDS(rows),     .tick = indexes_tick, .end_user = indexes_end_user,
    .admits = admits, .stays_local = stays_local};
