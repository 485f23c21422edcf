// SPDX-License-Identifier: Apache-2.0
/* COMMAND and HELP: the table as clients want to see it. */
#include "gateway/commands/server/categories.h"
#include "gateway/engine/call.h"

#include <stdcountof.h>

static const struct command_table *table_of(const struct call *c)
{
    return &c->session->engine->table;
}

static const struct table_row *find_named(const struct call *c, struct bytes name)
{
    for (const struct table_row *row = table_of(c)->rows; row < table_of(c)->rows + table_of(c)->n;
         row++) {
        if (word_is(name, row->command->name)) {
            return row;
        }
    }
    return NULL;
}

static void reply_names(struct reply *r, const char *const *names, size_t n)
{
    size_t given = 0;

    for (size_t i = 0; i < n; i++) {
        given += names[i] != NULL;
    }
    reply_set(r, given);
    for (size_t i = 0; i < n; i++) {
        if (names[i] != NULL) {
            reply_status(r, names[i]);
        }
    }
}

static bool writes_data(const struct command *command)
{
    return (command->flags & (COMMAND_PUBSUB | COMMAND_CONTROL | COMMAND_WRITE)) == COMMAND_WRITE;
}

static bool only_reads_data(const struct command *command)
{
    return (command->flags & (COMMAND_PUBSUB | COMMAND_CONTROL | COMMAND_WRITE)) == 0 &&
           (command->flags & ACCESS_RIGHTS) != 0;
}

/* `last` counts from the end if it is negative. With `count_at`, that argument says how many keys
 * follow it. */
static const struct positions {
    int first, last, step, count_at;
} positions[] = {
    [KEYS_FIRST] = {1, 1, 1, 0},         [KEYS_TWO] = {1, 2, 1, 0},
    [KEYS_ALL] = {1, -1, 1, 0},          [KEYS_PAIRS] = {1, -1, 2, 0},
    [KEYS_COUNTED] = {0, 0, 0, 2},       [KEYS_SECOND] = {2, 2, 1, 0},
    [KEYS_FROM_SECOND] = {2, -1, 1, 0},  [KEYS_BUT_LAST] = {1, -2, 1, 0},
    [KEYS_COUNTED_FIRST] = {0, 0, 0, 1}, [KEYS_FIRST_AND_COUNTED] = {1, 1, 1, 2},
    [KEYS_STREAMS] = {0, 0, 0, 0},       [KEYS_COUNTED_PAIRS] = {0, 0, 0, 1},
    [KEYS_TRIPLES] = {1, -1, 3, 0},
};

/* It writes, but not the one key that its row names. */
static bool has_store_option(const struct command *command)
{
    return command->keys == KEYS_FIRST && (command->flags & COMMAND_KEEPS_FIRST) != 0;
}

static void reply_key_flags(struct reply *r, const struct command *command, bool is_first)
{
    const bool writes =
        writes_data(command) &&
        (command->flags & (is_first ? COMMAND_KEEPS_FIRST : COMMAND_KEEPS_OTHERS)) == 0;
    const bool reads = (command->flags & COMMAND_READ) != 0;
    const char *const flags[] = {writes ? reads ? "RW" : "OW" : "RO", reads ? "access" : NULL,
                                 writes ? "update" : NULL};

    reply_names(r, flags, countof(flags));
}

static void reply_search(struct reply *r, const char *name, const char *type, size_t pairs)
{
    reply_text(r, name);
    reply_map(r, 2);
    reply_pair(r, "type", type);
    reply_text(r, "spec");
    reply_map(r, pairs);
}

static void begin_key_spec(struct reply *r, const struct command *command, bool is_first)
{
    reply_map(r, 3);
    reply_text(r, "flags");
    reply_key_flags(r, command, is_first);
}

static void reply_range(struct reply *r, int last, int step, int limit)
{
    reply_search(r, "find_keys", "range", 3);
    reply_integer_pair(r, "lastkey", last);
    reply_integer_pair(r, "keystep", step);
    reply_integer_pair(r, "limit", limit);
}

static void reply_key_specs(struct reply *r, const struct command *command)
{
    const struct positions *p = &positions[command->keys];

    reply_set(r, (size_t)(p->first != 0) + (p->count_at != 0) + (command->keys == KEYS_STREAMS));
    if (p->first != 0) {
        begin_key_spec(r, command, (command->flags & COMMAND_KEEPS_FIRST) == 0);
        reply_search(r, "begin_search", "index", 1);
        reply_integer_pair(r, "index", p->first);
        reply_range(r, p->last < 0 ? p->last : p->last - p->first, p->step, 0);
    }
    if (p->count_at != 0) {
        begin_key_spec(r, command, p->first == 0);
        reply_search(r, "begin_search", "index", 1);
        reply_integer_pair(r, "index", p->count_at);
        reply_search(r, "find_keys", "keynum", 3);
        reply_integer_pair(r, "keynumidx", 0);
        reply_integer_pair(r, "firstkey", 1);
        reply_integer_pair(r, "keystep", command->keys == KEYS_COUNTED_PAIRS ? 2 : 1);
    }
    if (command->keys == KEYS_STREAMS) {
        begin_key_spec(r, command, true);
        reply_search(r, "begin_search", "keyword", 2);
        reply_pair(r, "keyword", "STREAMS");
        reply_integer_pair(r, "startfrom", 1);
        reply_range(r, -1, 1, 2);
    }
}

/* Ends with the head of the array of subcommands. */
static void reply_info(const struct call *c, struct reply *r, const struct table_row *row)
{
    const struct command *command = row->command;
    const struct positions *p = &positions[command->keys];
    const char *const flags[] = {
        writes_data(command) ? "write" : NULL,
        only_reads_data(command) ? "readonly" : NULL,
        (command->flags & COMMAND_PUBSUB) != 0 ? "pubsub" : NULL,
        (command->flags & COMMAND_NO_SCRIPT) != 0 ? "noscript" : NULL,
        (command->flags & COMMAND_BLOCKING) != 0 ? "blocking" : NULL,
        (command->flags & COMMAND_NO_AUTH) != 0 ? "no_auth" : NULL,
        (command->flags & COMMAND_NO_MULTI) != 0 ? "no_multi" : NULL,
        p->count_at != 0 || command->keys == KEYS_STREAMS || has_store_option(command)
            ? "movablekeys"
            : NULL,
    };
    const char *categories[CATEGORIES];

    for (size_t i = 0; i < CATEGORIES; i++) {
        categories[i] = category_has(i, row) ? category_name(i) : NULL;
    }
    reply_array(r, 10);
    reply_text(r, command->name);
    reply_integer(r, command->arity);
    reply_names(r, flags, countof(flags));
    reply_integer(r, p->first);
    reply_integer(r, p->last);
    reply_integer(r, p->step);
    reply_names(r, categories, CATEGORIES);
    reply_set(r, 0); /* tips */
    reply_key_specs(r, command);
    reply_array(r, command_subcommands_n(table_of(c), row));
}

/* Ends with the head of the map of subcommands, if there are any. */
static void reply_docs(const struct call *c, struct reply *r, const struct table_row *row)
{
    const struct command *command = row->command;
    const size_t n = command_subcommands_n(table_of(c), row);

    reply_text(r, command->name);
    reply_map(r, n > 0 ? 4 : 3);
    reply_pair(r, "summary", command->summary);
    reply_pair(r, "group", row->family->group);
    reply_text(r, "arguments");
    reply_array(r, command->syntax[0] == '\0' ? 0 : 1);
    if (command->syntax[0] != '\0') { /* redis-cli shows this name as its hint */
        reply_map(r, 2);
        reply_pair(r, "name", command->syntax);
        reply_pair(r, "type", "string");
    }
    if (n > 0) {
        reply_text(r, "subcommands");
        reply_map(r, n);
    }
}

typedef void row_writer(const struct call *c, struct reply *r, const struct table_row *row);

/* Describes the commands that the call names, or all, and returns their number. */
static size_t describe(const struct call *c, struct reply *r, row_writer *write_row)
{
    const size_t asked_n = c->argc > 2 ? c->argc - 2 : table_of(c)->n;
    size_t n = 0;

    for (size_t i = 0; i < asked_n; i++) {
        const struct table_row *row =
            c->argc > 2 ? find_named(c, c->argv[2 + i]) : &table_of(c)->rows[i];

        if (row != NULL && (c->argc > 2 || !command_is_subcommand(row->command))) {
            for (size_t k = 0, last = command_subcommands_n(table_of(c), row); k <= last; k++) {
                write_row(c, r, row + k);
            }
            n++;
        } else if (row == NULL && write_row == reply_info) {
            reply_null(r);
            n++;
        }
    }
    return n;
}

static void cmd_command_info(struct call *c)
{
    struct reply rows = {.buffer.memory = &c->session->memory, .resp3 = c->reply.resp3};

    reply_array(&c->reply, describe(c, &rows, reply_info));
    buffer_move(&c->reply.buffer, &rows.buffer);
}

static void cmd_command_docs(struct call *c)
{
    struct reply pairs = {.buffer.memory = &c->session->memory, .resp3 = c->reply.resp3};

    reply_map(&c->reply, describe(c, &pairs, reply_docs));
    buffer_move(&c->reply.buffer, &pairs.buffer);
}

static void cmd_command_count(struct call *c)
{
    int64_t n = 0;

    for (size_t i = 0; i < table_of(c)->n; i++) {
        n += !command_is_subcommand(table_of(c)->rows[i].command);
    }
    reply_integer(&c->reply, n);
}

static bool passes_filter(const struct call *c, const struct table_row *row)
{
    uint8_t pattern[WORD_PATTERN_MAX];

    if (word_is(c->argv[3], "pattern")) {
        for (size_t i = 0; i < c->argv[4].n; i++) {
            pattern[i] = word_lower(c->argv[4].p[i]);
        }
        return word_matches((struct bytes){pattern, c->argv[4].n}, word_of(row->command->name));
    }
    return word_is(c->argv[3], "aclcat") && category_has(category_find(c->argv[4]), row);
}

static void cmd_command_list(struct call *c)
{
    struct reply names = {.buffer.memory = &c->session->memory};
    size_t n = 0;

    if (c->argc != 2 &&
        (c->argc != 5 || !word_is(c->argv[2], "filterby") || c->argv[4].n > WORD_PATTERN_MAX ||
         !(word_is(c->argv[3], "pattern") || word_is(c->argv[3], "aclcat") ||
           word_is(c->argv[3], "module")))) {
        call_fail_syntax(c);
        return;
    }
    for (size_t i = 0; i < table_of(c)->n; i++) {
        if (c->argc == 2 || passes_filter(c, &table_of(c)->rows[i])) {
            reply_text(&names, table_of(c)->rows[i].command->name);
            n++;
        }
    }
    reply_array(&c->reply, n);
    buffer_move(&c->reply.buffer, &names.buffer);
}

/* SORT and GEORADIUS open the key behind their last STORE when they run. 0: there is none. */
static size_t place_of_destination(const struct command *command, const struct bytes *argv,
                                   size_t argc)
{
    size_t place = 0;

    for (size_t i = (size_t)-command->arity; has_store_option(command) && i + 1 < argc; i++) {
        if (word_is(argv[i], "store") || word_is(argv[i], "storedist")) {
            place = ++i;
        } else if (word_is(argv[i], "by") || word_is(argv[i], "get")) {
            i++;
        }
    }
    return place;
}

static void cmd_command_getkeys(struct call *c)
{
    const struct bytes *argv = c->argv + 2;
    const struct table_row *row = command_find(table_of(c), argv, c->argc - 2);

    if (row == NULL) {
        reply_error(&c->reply, "ERR Invalid command specified");
    } else if (row->command->keys == KEYS_NONE) {
        reply_error(&c->reply, "ERR The command has no key arguments");
    } else if (!command_takes(row->command, c->argc - 2)) {
        reply_error(&c->reply, "ERR Invalid number of arguments specified for command");
    } else {
        const struct key_places keys = command_keys(row->command, argv, c->argc - 2);
        const bool has_flags = (c->command->flags & COMMAND_VARIANT_A) != 0;
        const size_t destination = place_of_destination(row->command, argv, c->argc - 2);
        const size_t n = keys.n + (destination != 0);

        reply_array(&c->reply, n);
        for (size_t i = 0; i < n; i++) {
            if (has_flags) {
                reply_array(&c->reply, 2);
            }
            reply_bulk(&c->reply, argv[i < keys.n ? key_place(keys, i) : destination]);
            if (has_flags) {
                reply_key_flags(&c->reply, row->command, i == 0);
            }
        }
    }
}

static const struct command rows[] = {
    {"command", -1, KEYS_NONE, COMMAND_CONTAINER | COMMAND_IN_SCRIPT, CAT_CONNECTION,
     cmd_command_info, "", "Describes all commands."},
    {"command|count", 2, KEYS_NONE, COMMAND_IN_SCRIPT, CAT_CONNECTION, cmd_command_count, "",
     "Counts the commands."},
    {"command|docs", -2, KEYS_NONE, COMMAND_IN_SCRIPT, CAT_CONNECTION, cmd_command_docs,
     "[name...]", "Says what commands do."},
    {"command|getkeys", -3, KEYS_NONE, COMMAND_IN_SCRIPT, CAT_CONNECTION, cmd_command_getkeys,
     "name [argument...]", "Returns the keys among the arguments."},
    {"command|getkeysandflags", -3, KEYS_NONE, COMMAND_VARIANT_A | COMMAND_IN_SCRIPT,
     CAT_CONNECTION, cmd_command_getkeys, "name [argument...]", "The same, with how each is used."},
    {"command|help", 2, KEYS_NONE, 0, CAT_CONNECTION, cmd_help, "", "Lists the subcommands."},
    {"command|info", -2, KEYS_NONE, COMMAND_IN_SCRIPT, CAT_CONNECTION, cmd_command_info,
     "[name...]", "Describes commands."},
    {"command|list", -2, KEYS_NONE, COMMAND_IN_SCRIPT, CAT_CONNECTION, cmd_command_list,
     "[FILTERBY PATTERN|ACLCAT|MODULE word]", "Names the commands."},
};

const struct family describe_family = {.group = "server", FAMILY_COMMANDS(rows)};
