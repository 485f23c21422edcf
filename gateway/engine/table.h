// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_TABLE_H
#define GATEWAY_ENGINE_TABLE_H

/* Every command is one row in the table of its family. Dispatch, access checks, COMMAND, the manual
 * page and the compatibility page come from it. commands/commands.c lists the families. */

#include "client/avocado.h"
#include "trusted/access/access.h"

#include <stdcountof.h>

struct call;
struct engine;
struct session;
struct user;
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
    COMMAND_READS_TTL = 1 << 13,    /* its cells must know their time to live */
    COMMAND_DIVISIBLE = 1 << 14,    /* can run key by key */
    COMMAND_KEEPS_FIRST = 1 << 15,  /* only reads its first key */
    COMMAND_DIRECT = 1 << 16,       /* with one key it is one request of the store (call.h) */
    COMMAND_ALONE = 1 << 17,        /* it has keys, but asks the store itself and joins no batch */
    COMMAND_EARLY = 1 << 18,        /* it may run before the commands ahead of it have ended */
    COMMAND_KEEPS_OTHERS = 1 << 19, /* only reads the keys behind its first */
    COMMAND_OPENS = 1 << 20,        /* a step even without keys; it may use call_open, call_nest */
    COMMAND_NO_VALUE = 1 << 21,     /* needs only existence and kind of its keys */
    COMMAND_BLOCKING = 1 << 22,     /* may use call_block */
    COMMAND_APART = 1 << 23,        /* shares its batch with no other step */
    /* Scripts may call steps, and the commands that say so. These must leave their effects to
     * call_defer. */
    COMMAND_IN_SCRIPT = 1 << 24,
    COMMAND_NO_SCRIPT = 1 << 25,
    /* It answers so that clients go on, and does not count as a command that works. */
    COMMAND_NO_EFFECT = 1 << 26,
    /* Free for a family whose handlers serve several commands. */
    COMMAND_VARIANT_A = 1 << 27,
    COMMAND_VARIANT_B = 1 << 28,
    COMMAND_VARIANT_C = 1 << 29,
    COMMAND_LONG_ARGUMENTS = 1 << 30, /* An argument may be much longer than a value. */
};

/* The ACL categories of Redis, by which users are denied commands (ACL-12). A row names its
 * subject, and whether it is fast, dangerous or for administrators. The others follow from these
 * and from its flags (commands/server/categories.c). A row that has none to name says CAT_SLOW. */
enum command_category {
    CAT_READ = 1 << 0,
    CAT_WRITE = 1 << 1,
    CAT_BLOCKING = 1 << 2,
    CAT_ADMIN = 1 << 3, /* implies CAT_DANGEROUS */
    CAT_DANGEROUS = 1 << 4,
    CAT_FAST = 1 << 5,
    CAT_SLOW = 1 << 6,
    CAT_BITMAP = 1 << 7,
    CAT_CONNECTION = 1 << 8,
    CAT_GEO = 1 << 9,
    CAT_HASH = 1 << 10,
    CAT_HYPERLOGLOG = 1 << 11,
    CAT_KEYSPACE = 1 << 12,
    CAT_LIST = 1 << 13,
    CAT_PUBSUB = 1 << 14,
    CAT_SCRIPTING = 1 << 15,
    CAT_SET = 1 << 16,
    CAT_SORTEDSET = 1 << 17,
    CAT_STREAM = 1 << 18,
    CAT_STRING = 1 << 19,
    CAT_TRANSACTION = 1 << 20,
    CAT_JSON = 1 << 21,
    CAT_SEARCH = 1 << 22,
};

enum command_keys {
    KEYS_NONE,
    KEYS_FIRST,             /* the first argument */
    KEYS_TWO,               /* the first two */
    KEYS_ALL,               /* all arguments */
    KEYS_PAIRS,             /* every other argument */
    KEYS_TRIPLES,           /* every third argument */
    KEYS_COUNTED,           /* the second argument says how many follow */
    KEYS_SECOND,            /* the second argument, as behind a subcommand */
    KEYS_FROM_SECOND,       /* all but the first */
    KEYS_BUT_LAST,          /* all but the last */
    KEYS_COUNTED_FIRST,     /* the first argument says how many follow */
    KEYS_COUNTED_PAIRS,     /* likewise, and each has its value behind it */
    KEYS_FIRST_AND_COUNTED, /* the first argument; and the second says how many follow */
    KEYS_STREAMS,           /* the first half of those behind STREAMS */
};

struct command {
    const char *name; /* in lower case; a subcommand as "client|id" */
    int arity;        /* words with the name; negative: at least so many */
    enum command_keys keys;
    unsigned flags, categories;
    command_handler *run;
    const char *syntax, *summary;
};

/* A group of commands, with what it needs to keep state of its own. The hooks may be NULL. */
struct family {
    const char *group; /* as COMMAND DOCS names it */
    const struct command *commands;
    size_t commands_n;
    enum avo_kind kind;                       /* for handlers that serve several data types */
    void (*tick)(struct engine *e);           /* at the times of engine_wake_at, and at others */
    void (*reset_session)(struct session *s); /* at RESET, and when it ends */
    void (*end_user)(struct engine *e, struct user *u);
    void (*end_engine)(struct engine *e);
    /* Corrects what a command has to read of its keys (enum cell_need), where that depends on
     * more than its flags. */
    unsigned (*need)(const struct call *c, unsigned by_flags);
    /* Checks the rights and limits of a command that its keys do not show. It may be called several
     * times before the handler. False: it has replied. */
    bool (*admits)(struct call *c);
    /* Whether a command with keys must not be forwarded (FWD-10). */
    bool (*stays_local)(const struct call *c);
    /* For a gateway with several engines (group.h). When a pause begins, the main engine takes over
     * what an extra one has recorded. Before it ends, it passes on what that one has to know. */
    void (*gather)(struct engine *e, struct engine *extra);
    void (*share)(struct engine *e, struct engine *extra);
    /* Whether a command has to wait until another connection has come to the main engine. */
    bool (*awaits_session)(struct call *c);
};

#define FAMILY_COMMANDS(rows) .commands = (rows), .commands_n = countof(rows)

/* The handler of every subcommand HELP. */
command_handler cmd_help;

struct key_places {
    uint32_t first, step, n;
    uint32_t gap; /* further arguments between the first key and the second */
};

static inline size_t key_place(struct key_places keys, size_t i)
{
    return keys.first + i * keys.step + (i > 0 ? keys.gap : 0);
}

enum { COMMAND_TITLE_MAX = 40, COMMANDS_MAX = 512, COMMAND_SLOTS = 2 * COMMANDS_MAX };

/* All rows of all families. */
struct command_table {
    size_t n;
    struct table_row {
        const struct command *command;
        const struct family *family;
    } rows[COMMANDS_MAX];          /* sorted by name, each subcommand behind its container */
    uint16_t slots[COMMAND_SLOTS]; /* by hash of the name: the row's number + 1 */
};

/* A set of rows of the table. */
struct command_mask {
    uint8_t bits[COMMANDS_MAX / 8];
};

static inline bool command_mask_has(const struct command_mask *mask, size_t row)
{
    return (mask->bits[row / 8] >> row % 8 & 1) != 0;
}

/* `families` ends with NULL. */
void command_table_init(struct command_table *t, const struct family *const *families);
/* The subcommand if it is known, else the command, else NULL. */
const struct table_row *command_find(const struct command_table *t, const struct bytes *argv,
                                     size_t argc);
bool command_is_subcommand(const struct command *command);
/* The part of a subcommand's name behind the bar, or NULL if it is not one of `container`. */
const char *command_name_within(const struct command *sub, const struct command *container);
/* How many rows behind that of a container are its subcommands. */
size_t command_subcommands_n(const struct command_table *t, const struct table_row *row);
bool command_takes(const struct command *command, size_t argc);
/* No places if the arguments do not fit the command. Its handler then has to say why. */
struct key_places command_keys(const struct command *command, const struct bytes *argv,
                               size_t argc);
/* The name as people type it, "CLIENT ID". Returns `to`. */
const char *command_title(const struct command *command, char to[static COMMAND_TITLE_MAX]);

#endif
