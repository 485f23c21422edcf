// SPDX-License-Identifier: Apache-2.0
/* COMMAND and HELP: the table as clients want to see it. */
#include "gateway/commands/handlers.h"

static size_t count_subcommands(const struct command *container)
{
    size_t n = 0;

    for (size_t i = 0; i < subcommands_n; i++) {
        n += command_name_within(&subcommands[i], container) != NULL;
    }
    return n;
}

/* Commands first, then subcommands; NULL behind the last. */
static const struct command *row_at(size_t i)
{
    if (i < commands_n) {
        return &commands[i];
    }
    return i - commands_n < subcommands_n ? &subcommands[i - commands_n] : NULL;
}

static size_t count_asked(const struct call *c)
{
    return c->argc > 2 ? c->argc - 2 : commands_n;
}

/* The i-th command that the call names, or of all if it names none. */
static const struct command *asked(const struct call *c, size_t i)
{
    const struct command *row;

    if (c->argc <= 2) {
        return &commands[i];
    }
    for (size_t k = 0; (row = row_at(k)) != NULL; k++) {
        if (word_is(c->argv[2 + i], row->name)) {
            break;
        }
    }
    return row;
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

/* Ends with the head of the array of subcommands. */
static void reply_info(struct reply *r, const struct command *row)
{
    static const int first_last_step[KEYS_COUNTED + 1][3] = {[KEYS_FIRST] = {1, 1, 1},
                                                             [KEYS_TWO] = {1, 2, 1},
                                                             [KEYS_ALL] = {1, -1, 1},
                                                             [KEYS_PAIRS] = {1, -1, 2}};
    bool is_pubsub = (row->flags & COMMAND_PUBSUB) != 0;
    bool is_data = !is_pubsub && (row->flags & COMMAND_CONTROL) == 0;
    bool writes = is_data && (row->flags & COMMAND_WRITE) != 0;
    bool reads = is_data && !writes && (row->flags & ACCESS_RIGHTS) != 0;
    const char *const flags[] = {
        writes ? "write" : NULL,
        reads ? "readonly" : NULL,
        is_pubsub ? "pubsub" : NULL,
        (row->flags & COMMAND_NO_AUTH) != 0 ? "no_auth" : NULL,
        (row->flags & COMMAND_NO_MULTI) != 0 ? "no_multi" : NULL,
        row->keys == KEYS_COUNTED ? "movablekeys" : NULL,
    };
    const char *const categories[] = {writes ? "@write" : NULL, reads ? "@read" : NULL,
                                      is_pubsub ? "@pubsub" : NULL};

    reply_array(r, 10);
    reply_text(r, row->name);
    reply_integer(r, row->arity);
    reply_names(r, flags, sizeof(flags) / sizeof(flags[0]));
    for (size_t i = 0; i < 3; i++) {
        reply_integer(r, first_last_step[row->keys][i]);
    }
    reply_names(r, categories, sizeof(categories) / sizeof(categories[0]));
    reply_set(r, 0); /* tips */
    reply_set(r, 0); /* key specifications */
    reply_array(r, count_subcommands(row));
}

/* Ends with the head of the map of subcommands, if there are any. */
static void reply_docs(struct reply *r, const struct command *row)
{
    size_t n = count_subcommands(row);
    const char *group = row->keys == KEYS_NONE ? "server" : "string";

    reply_text(r, row->name);
    reply_map(r, n > 0 ? 4 : 3);
    reply_text(r, "summary");
    reply_text(r, row->summary);
    reply_text(r, "group");
    reply_text(r, (row->flags & COMMAND_PUBSUB) != 0 ? "pubsub" : group);
    reply_text(r, "arguments");
    reply_array(r, row->syntax[0] == '\0' ? 0 : 1);
    if (row->syntax[0] != '\0') { /* redis-cli shows this name as its hint */
        reply_map(r, 2);
        reply_text(r, "name");
        reply_text(r, row->syntax);
        reply_text(r, "type");
        reply_text(r, "string");
    }
    if (n > 0) {
        reply_text(r, "subcommands");
        reply_map(r, n);
    }
}

static void reply_family(struct reply *r, const struct command *row,
                         void (*reply_row)(struct reply *, const struct command *))
{
    reply_row(r, row);
    for (size_t i = 0; i < subcommands_n; i++) {
        if (command_name_within(&subcommands[i], row) != NULL) {
            reply_row(r, &subcommands[i]);
        }
    }
}

void cmd_command_info(struct call *c)
{
    reply_array(&c->reply, count_asked(c));
    for (size_t i = 0; i < count_asked(c); i++) {
        const struct command *row = asked(c, i);

        if (row == NULL) {
            reply_null(&c->reply);
        } else {
            reply_family(&c->reply, row, reply_info);
        }
    }
}

void cmd_command_docs(struct call *c)
{
    struct reply pairs = {.buffer.memory = &c->session->memory, .resp3 = c->reply.resp3};
    size_t n = 0;

    for (size_t i = 0; i < count_asked(c); i++) {
        const struct command *row = asked(c, i);

        if (row != NULL) {
            reply_family(&pairs, row, reply_docs);
            n++;
        }
    }
    reply_map(&c->reply, n);
    buffer_move(&c->reply.buffer, &pairs.buffer);
}

void cmd_command_count(struct call *c)
{
    reply_integer(&c->reply, (int64_t)commands_n);
}

void cmd_command_list(struct call *c)
{
    struct reply names = {.buffer.memory = &c->session->memory};
    const struct command *row;
    size_t n = 0;

    if (c->argc != 2 && (c->argc != 5 || !word_is(c->argv[2], "filterby") ||
                         !word_is(c->argv[3], "pattern") || c->argv[4].n > WORD_PATTERN_MAX)) {
        call_fail_syntax(c);
        return;
    }
    for (size_t i = 0; (row = row_at(i)) != NULL; i++) {
        if (c->argc == 2 || word_matches(c->argv[4], word_of(row->name))) {
            reply_text(&names, row->name);
            n++;
        }
    }
    reply_array(&c->reply, n);
    buffer_move(&c->reply.buffer, &names.buffer);
}

void cmd_command_getkeys(struct call *c)
{
    const struct bytes *argv = c->argv + 2;
    const struct command *row = command_find(argv, c->argc - 2);

    if (row == NULL) {
        reply_error(&c->reply, "ERR Invalid command specified");
    } else if (row->keys == KEYS_NONE) {
        reply_error(&c->reply, "ERR The command has no key arguments");
    } else if (!command_takes(row, c->argc - 2)) {
        reply_error(&c->reply, "ERR Invalid number of arguments specified for command");
    } else {
        struct key_places keys = command_keys(row, argv, c->argc - 2);

        reply_array(&c->reply, keys.n);
        for (size_t i = 0; i < keys.n; i++) {
            reply_bulk(&c->reply, argv[keys.first + i * keys.step]);
        }
    }
}

void cmd_help(struct call *c)
{
    const struct command *container = command_find(c->argv, 1);
    struct buffer line = {.memory = &c->session->memory};
    char title[COMMAND_TITLE_MAX];

    CHECK(container != NULL);
    reply_array(&c->reply, count_subcommands(container));
    for (const struct command *row = subcommands; row < subcommands + subcommands_n; row++) {
        if (command_name_within(row, container) != NULL) {
            buffer_format(&line, "%s%s%s: %s", command_title(row, title),
                          row->syntax[0] == '\0' ? "" : " ", row->syntax, row->summary);
            reply_bulk(&c->reply, buffer_bytes(&line));
            buffer_clear(&line);
        }
    }
}
