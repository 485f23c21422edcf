// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/server/categories.h"

#include "gateway/resp/word.h"

/* In the order of the bits of enum command_category. */
static const char *const names[CATEGORIES] = {
    "@read",     "@write",  "@blocking",    "@admin",     "@dangerous", "@fast",
    "@slow",     "@bitmap", "@connection",  "@geo",       "@hash",      "@hyperloglog",
    "@keyspace", "@list",   "@pubsub",      "@scripting", "@set",       "@sortedset",
    "@stream",   "@string", "@transaction", "@json",      "@search"};

/* Removes the first item from a list that is not empty. */
static struct bytes next_item(struct bytes *list)
{
    const uint8_t *comma = memchr(list->p, ',', list->n);
    const struct bytes item = {list->p, comma == NULL ? list->n : (size_t)(comma - list->p)};
    const size_t taken = item.n + (comma != NULL);

    *list = (struct bytes){list->p + taken, list->n - taken};
    return item;
}

static bool names_command(struct bytes item, const struct table_row *row)
{
    const struct bytes name = word_of(row->command->name);

    return word_has_prefix(name, item) && (name.n == item.n || name.p[item.n] == '|');
}

/* A script itself neither reads nor writes: the commands that it calls are checked one by one. */
static bool accesses_data(const struct command *command)
{
    return (command->flags & ACCESS_RIGHTS) != 0 &&
           (command->flags & (COMMAND_PUBSUB | COMMAND_CONTROL)) == 0 &&
           (command->categories & CAT_SCRIPTING) == 0;
}

bool category_has(size_t category, const struct table_row *row)
{
    const struct command *command = row->command;
    unsigned all = command->categories;

    if (accesses_data(command)) {
        all |= (command->flags & COMMAND_WRITE) != 0 ? CAT_WRITE : CAT_READ;
    }
    all |= (command->flags & COMMAND_BLOCKING) != 0 ? CAT_BLOCKING : 0;
    all |= (all & CAT_ADMIN) != 0 ? CAT_DANGEROUS : 0;
    all |= (all & CAT_FAST) == 0 ? CAT_SLOW : 0;
    return (all >> category & 1) != 0;
}

const char *category_name(size_t category)
{
    return names[category];
}

size_t category_find(struct bytes name)
{
    size_t i = 0;

    while (i < CATEGORIES && !word_is(name, names[i] + 1)) {
        i++;
    }
    return i;
}

static bool skip_sign(struct bytes *item, char sign)
{
    const bool has_sign = item->n > 0 && item->p[0] == (uint8_t)sign;

    *item = (struct bytes){item->p + has_sign, item->n - has_sign};
    return has_sign;
}

/* A later release may add names. An unknown command cannot run here, but an unknown category may
 * contain any command, so it denies all. The commands that log in and out are never denied, nor
 * are those by which the gateway expires fields and compacts pages. */
static bool apply_item(const struct command_table *t, struct bytes item, struct command_mask *mask)
{
    const bool allows = skip_sign(&item, '+'), is_category = skip_sign(&item, '@');
    const size_t category = category_find(item);
    const bool is_all = is_category && word_is(item, "all");
    bool is_known = false;

    for (size_t i = 0; i < t->n; i++) {
        const struct table_row *row = &t->rows[i];
        const bool is_named =
            is_all || (is_category ? category_has(category, row) : names_command(item, row));
        const uint8_t bit = (uint8_t)(1U << i % 8);

        if (allows && is_named) {
            mask->bits[i / 8] &= (uint8_t)~bit;
            is_known = true;
        } else if (!allows && (row->command->flags & COMMAND_NO_AUTH) == 0 &&
                   !names_command(word_of("avocado.hpurge"), row) &&
                   !names_command(word_of("avocado.compact"), row) &&
                   (is_named || (is_category && category == CATEGORIES))) {
            mask->bits[i / 8] |= bit;
            is_known |= is_named;
        }
    }
    return is_known;
}

bool denials_parse(const struct command_table *t, struct bytes list, struct command_mask *ret,
                   struct bytes *ret_unknown)
{
    bool is_known = true;

    *ret = (struct command_mask){0};
    while (list.n > 0) {
        const struct bytes item = next_item(&list);

        if (!apply_item(t, item, ret)) {
            *ret_unknown = item;
            is_known = false;
        }
    }
    return is_known;
}
