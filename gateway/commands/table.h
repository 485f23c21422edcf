// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_TABLE_H
#define GATEWAY_COMMANDS_TABLE_H

/* Every command is one row. Dispatch, access checks, COMMAND and the manual page come from it. */

#include "trusted/access/access.h"

struct call;
typedef void command_handler(struct call *c);

enum command_flag {
    /* The rights that it needs for each of its keys. */
    COMMAND_READ = ACCESS_READ,
    COMMAND_WRITE = ACCESS_WRITE,
    COMMAND_SCAN = ACCESS_SCAN,

    COMMAND_NO_AUTH = 1 << 4,    /* allowed before login */
    COMMAND_SUBSCRIBED = 1 << 5, /* allowed on a RESP2 connection that has subscribed */
    COMMAND_NO_MULTI = 1 << 6,   /* refused after MULTI */
    COMMAND_CONTROL = 1 << 7,    /* not queued by MULTI */
    COMMAND_PUBSUB = 1 << 8,
    COMMAND_CONTAINER = 1 << 9, /* has subcommands */
    /* For handlers that serve a family of commands. */
    COMMAND_SECONDS = 1 << 10,
    COMMAND_UNIX_TIME = 1 << 11,
    COMMAND_PATTERNS = 1 << 12,
    /* For batches. */
    COMMAND_READS_TTL = 1 << 13,   /* its cells must know their time to live */
    COMMAND_DIVISIBLE = 1 << 14,   /* can run key by key */
    COMMAND_KEEPS_FIRST = 1 << 15, /* only reads its first key */
    COMMAND_DIRECT = 1 << 16,      /* with one key it is one request of the store (call.h) */
    COMMAND_ALONE = 1 << 17,       /* it has keys, but asks the store itself and joins no batch */
    COMMAND_EARLY = 1 << 18,       /* it may run before the commands ahead of it have ended */
};

enum command_keys {
    KEYS_NONE,
    KEYS_FIRST,   /* the first argument */
    KEYS_TWO,     /* the first two */
    KEYS_ALL,     /* all arguments */
    KEYS_PAIRS,   /* every other argument */
    KEYS_COUNTED, /* the second argument says how many follow */
};

struct command {
    const char *name; /* in lower case; a subcommand as "client|id" */
    int arity;        /* words with the name; negative: at least so many */
    enum command_keys keys;
    unsigned flags;
    command_handler *run;
    const char *syntax, *summary;
};

struct key_places {
    uint32_t first, step, n;
};

enum { COMMAND_TITLE_MAX = 32 };

/* Both are sorted by name. */
extern const struct command commands[], subcommands[];
extern const size_t commands_n, subcommands_n;

/* The subcommand if it is known, else the command, else NULL. */
const struct command *command_find(const struct bytes *argv, size_t argc);
/* The part of a subcommand's name behind the bar, or NULL if it is not one of `container`. */
const char *command_name_within(const struct command *sub, const struct command *container);
bool command_takes(const struct command *command, size_t argc);
/* No places if the arguments do not fit the command. */
struct key_places command_keys(const struct command *command, const struct bytes *argv,
                               size_t argc);
/* The name as people type it, "CLIENT ID". Returns `to`. */
const char *command_title(const struct command *command, char to[static COMMAND_TITLE_MAX]);

#endif
