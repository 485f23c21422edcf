// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/table.h"

#include "common/check.h"
#include "gateway/engine/call.h"

const char *command_name_within(const struct command *sub, const struct command *container)
{
    size_t n = strlen(container->name);

    return strncmp(sub->name, container->name, n) == 0 && sub->name[n] == '|' ? sub->name + n + 1
                                                                              : NULL;
}

bool command_is_subcommand(const struct command *command)
{
    const char *p = command->name;

    while (*p != '\0' && *p != '|') {
        p++;
    }
    return *p == '|';
}

/* FNV-1a. The table never changes, so nobody can lengthen its chains. */
static uint32_t hash_word(uint32_t hash, struct bytes word)
{
    enum { CASE_BIT = 'a' - 'A' };
    const size_t n = word.n < COMMAND_TITLE_MAX ? word.n : COMMAND_TITLE_MAX;

    for (size_t i = 0; i < n; i++) {
        hash = (hash ^ (word.p[i] | CASE_BIT)) * 16777619U;
    }
    return hash;
}

/* The bar counts as lower than any letter. */
static bool is_before(const char *a, const char *b)
{
    for (; *a == *b && *a != '\0'; a++) {
        b++;
    }
    return (*a == '|' ? 1 : *a) < (*b == '|' ? 1 : *b);
}

static void add_row(struct command_table *t, struct table_row row)
{
    size_t i = t->n++;

    CHECK(t->n <= COMMANDS_MAX && row.command->categories != 0);
    for (; i > 0 && is_before(row.command->name, t->rows[i - 1].command->name); i--) {
        t->rows[i] = t->rows[i - 1];
    }
    CHECK(i == 0 || is_before(t->rows[i - 1].command->name, row.command->name));
    t->rows[i] = row;
}

void command_table_init(struct command_table *t, const struct family *const *families)
{
    memset(t, 0, sizeof(*t));
    for (const struct family *const *f = families; *f != NULL; f++) {
        for (size_t i = 0; i < (*f)->commands_n; i++) {
            add_row(t, (struct table_row){&(*f)->commands[i], *f});
        }
    }
    for (size_t i = 0; i < t->n; i++) {
        uint32_t slot = hash_word(0, word_of(t->rows[i].command->name));

        while (t->slots[slot % COMMAND_SLOTS] != 0) {
            slot++;
        }
        t->slots[slot % COMMAND_SLOTS] = (uint16_t)(i + 1);
    }
}

/* As word_is, but the name of a subcommand with its container is no command's name. */
static bool is_name(struct bytes word, const char *name)
{
    size_t i = 0;

    while (i < word.n && name[i] != '\0' && name[i] != '|' &&
           word_lower(word.p[i]) == (uint8_t)name[i]) {
        i++;
    }
    return i == word.n && name[i] == '\0';
}

static inline const struct table_row *find(const struct command_table *t, uint32_t slot,
                                           const struct command *container, struct bytes word)
{
    for (; t->slots[slot % COMMAND_SLOTS] != 0; slot++) {
        const struct table_row *row = &t->rows[t->slots[slot % COMMAND_SLOTS] - 1];
        const char *name =
            container == NULL ? row->command->name : command_name_within(row->command, container);

        if (name != NULL && is_name(word, name)) {
            return row;
        }
    }
    return NULL;
}

const struct table_row *command_find(const struct command_table *t, const struct bytes *argv,
                                     size_t argc)
{
    const uint32_t hash = hash_word(0, argv[0]);
    const struct table_row *row = find(t, hash, NULL, argv[0]), *sub = NULL;

    if (row == NULL) {
        return NULL;
    }
    if ((row->command->flags & COMMAND_CONTAINER) != 0 && argc > 1) {
        sub = find(t, hash_word(hash_word(hash, word_of("|")), argv[1]), row->command, argv[1]);
    }
    return sub != NULL ? sub : row;
}

size_t command_subcommands_n(const struct command_table *t, const struct table_row *row)
{
    const struct table_row *end = t->rows + t->n;
    size_t n = 0;

    while (row + n + 1 < end && command_name_within(row[n + 1].command, row->command) != NULL) {
        n++;
    }
    return n;
}

bool command_takes(const struct command *command, size_t argc)
{
    return command->arity < 0 ? argc >= (size_t)-command->arity : argc == (size_t)command->arity;
}

static struct key_places counted_keys(const struct bytes *argv, size_t argc, uint32_t at)
{
    int64_t n;

    if (at < argc && word_to_integer(argv[at], &n) && n > 0 && (size_t)n < argc - at) {
        return (struct key_places){at + 1, 1, (uint32_t)n, 0};
    }
    return (struct key_places){0};
}

/* The names of a group and its consumer may be "streams". */
static struct key_places stream_keys(const struct bytes *argv, size_t argc)
{
    for (size_t i = 1; i < argc; i += word_is(argv[i], "group") ? 3 : 1) {
        if (word_is(argv[i], "streams")) {
            const size_t rest = argc - i - 1;

            return (struct key_places){(uint32_t)i + 1, 1, rest % 2 == 0 ? (uint32_t)rest / 2 : 0,
                                       0};
        }
    }
    return (struct key_places){0};
}

struct key_places command_keys(const struct command *command, const struct bytes *argv, size_t argc)
{
    const uint32_t n = (uint32_t)argc - 1;

    if (!command_takes(command, argc)) {
        return (struct key_places){0};
    }
    switch (command->keys) {
    case KEYS_FIRST:
        return (struct key_places){1, 1, 1, 0};
    case KEYS_TWO:
        return (struct key_places){1, 1, 2, 0};
    case KEYS_ALL:
        return (struct key_places){1, 1, n, 0};
    case KEYS_PAIRS:
        return n % 2 == 0 ? (struct key_places){1, 2, n / 2, 0} : (struct key_places){0};
    case KEYS_TRIPLES:
        return n % 3 == 0 ? (struct key_places){1, 3, n / 3, 0} : (struct key_places){0};
    case KEYS_SECOND:
        return (struct key_places){2, 1, 1, 0};
    case KEYS_FROM_SECOND:
        return (struct key_places){2, 1, n - 1, 0};
    case KEYS_BUT_LAST:
        return (struct key_places){1, 1, n - 1, 0};
    case KEYS_COUNTED:
        return counted_keys(argv, argc, 2);
    case KEYS_COUNTED_FIRST:
        return counted_keys(argv, argc, 1);
    case KEYS_COUNTED_PAIRS: /* Only half of the arguments can be keys. */
        return (struct key_places){2, 2, counted_keys(argv, 1 + argc / 2, 1).n, 0};
    case KEYS_FIRST_AND_COUNTED:
        return (struct key_places){1, 1, 1 + counted_keys(argv, argc, 2).n, 1};
    case KEYS_STREAMS:
        return stream_keys(argv, argc);
    case KEYS_NONE:
        break;
    }
    return (struct key_places){0};
}

const char *command_title(const struct command *command, char to[static COMMAND_TITLE_MAX])
{
    size_t n = strlen(command->name);

    CHECK(n < COMMAND_TITLE_MAX);
    memcpy(to, command->name, n + 1);
    for (size_t i = 0; i < n; i++) {
        if (to[i] == '|') {
            to[i] = ' ';
        } else if (to[i] >= 'a' && to[i] <= 'z') {
            to[i] = (char)(to[i] - 'a' + 'A');
        }
    }
    return to;
}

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
