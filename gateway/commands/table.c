// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/handlers.h"

enum {
    R = COMMAND_READ,
    W = COMMAND_WRITE,
    RW = R | W,
    TTL = COMMAND_READS_TTL,
    EACH = COMMAND_DIVISIBLE,
    ONE = COMMAND_DIRECT,
    LOGIN = COMMAND_NO_AUTH | COMMAND_NO_MULTI,
    ANY_TIME = COMMAND_NO_AUTH | COMMAND_SUBSCRIBED | COMMAND_CONTROL,
    LISTENS = COMMAND_PUBSUB | COMMAND_SUBSCRIBED | COMMAND_NO_MULTI,
};

const struct command commands[] = {
    {"append", 3, KEYS_FIRST, RW | ONE, cmd_append, "key value", "Appends to a value."},
    {"asking", 1, KEYS_NONE, 0, cmd_no_cluster, "", "Fails as on a Redis without cluster support."},
    {"auth", -2, KEYS_NONE, LOGIN, cmd_auth, "[user] password", "Logs in."},
    {"avocado.tag", 2, KEYS_FIRST, R | COMMAND_NO_MULTI | COMMAND_ALONE, cmd_tag, "key",
     "Returns the value and its version, which changes with every write and never repeats."},
    {"client", -2, KEYS_NONE, COMMAND_CONTAINER, NULL, "", "Commands about connections."},
    {"cluster", -2, KEYS_NONE, 0, cmd_no_cluster, "subcommand",
     "Fails as on a Redis without cluster support."},
    {"command", -1, KEYS_NONE, COMMAND_CONTAINER, cmd_command_info, "", "Describes all commands."},
    {"config", -2, KEYS_NONE, COMMAND_CONTAINER, NULL, "", "Commands about settings."},
    {"copy", -3, KEYS_TWO, RW | TTL | COMMAND_KEEPS_FIRST, cmd_copy, "key newkey [DB 0] [REPLACE]",
     "Copies a value with its time to live."},
    {"decr", 2, KEYS_FIRST, RW | ONE, cmd_decr, "key", "Subtracts one from an integer."},
    {"decrby", 3, KEYS_FIRST, RW | ONE, cmd_decrby, "key amount", "Subtracts from an integer."},
    {"del", -2, KEYS_ALL, RW | EACH | ONE, cmd_del, "key...",
     "Deletes the keys, and counts those that existed."},
    {"delex", -2, KEYS_FIRST, RW | ONE, cmd_delex, "key [IFEQ value]",
     "Deletes a key, or only one that holds this value."},
    {"delifeq", 3, KEYS_FIRST, RW | ONE, cmd_delifeq, "key value",
     "Deletes a key that holds this value."},
    {"discard", 1, KEYS_NONE, COMMAND_CONTROL | COMMAND_EARLY, cmd_discard, "",
     "Drops the transaction."},
    {"echo", 2, KEYS_NONE, COMMAND_EARLY, cmd_echo, "text", "Returns the text."},
    {"eval", -3, KEYS_COUNTED, RW | TTL, cmd_eval, "script numkeys key... [argument...]",
     "Runs a known script."},
    {"evalsha", -3, KEYS_COUNTED, RW | TTL, cmd_evalsha, "sha1 numkeys key... [argument...]",
     "Runs a loaded script."},
    {"exec", 1, KEYS_NONE, RW | COMMAND_CONTROL, cmd_exec, "", "Runs the transaction."},
    {"exists", -2, KEYS_ALL, R | EACH | ONE, cmd_exists, "key...", "Counts the keys that exist."},
    {"expire", -3, KEYS_FIRST, RW | COMMAND_SECONDS | ONE, cmd_expire, "key seconds [NX|XX|GT|LT]",
     "Sets the time to live."},
    {"expireat", -3, KEYS_FIRST, RW | COMMAND_SECONDS | COMMAND_UNIX_TIME | ONE, cmd_expire,
     "key unix-seconds [NX|XX|GT|LT]", "Sets the time to live by the gateway's clock."},
    {"expiretime", 2, KEYS_FIRST, R | COMMAND_SECONDS | COMMAND_UNIX_TIME | TTL, cmd_ttl, "key",
     "Returns when a key expires, in Unix seconds."},
    {"get", 2, KEYS_FIRST, R | ONE, cmd_get, "key", "Returns a value."},
    {"getdel", 2, KEYS_FIRST, RW | ONE, cmd_getdel, "key", "Deletes a key and returns its value."},
    {"getex", -2, KEYS_FIRST, RW | ONE, cmd_getex, "key [EX|PX|EXAT|PXAT time | PERSIST]",
     "Returns a value and sets its time to live."},
    {"getset", 3, KEYS_FIRST, RW | ONE, cmd_getset, "key value",
     "Writes a value and returns the old one."},
    {"hello", -1, KEYS_NONE, LOGIN, cmd_hello, "[2|3 [AUTH user password] [SETNAME name]]",
     "Chooses the protocol, and logs in."},
    {"incr", 2, KEYS_FIRST, RW | ONE, cmd_incr, "key", "Adds one to an integer."},
    {"incrby", 3, KEYS_FIRST, RW | ONE, cmd_incrby, "key amount", "Adds to an integer."},
    {"info", -1, KEYS_NONE, 0, cmd_info, "[section...]", "Describes this gateway."},
    {"mget", -2, KEYS_ALL, R | EACH | ONE, cmd_mget, "key...",
     "Returns several values of one instant."},
    {"mset", -3, KEYS_PAIRS, W | EACH | ONE, cmd_mset, "key value [key value...]",
     "Writes several values at one instant."},
    {"msetnx", -3, KEYS_PAIRS, RW, cmd_msetnx, "key value [key value...]",
     "As MSET, unless one of the keys exists."},
    {"multi", 1, KEYS_NONE, COMMAND_CONTROL | COMMAND_EARLY, cmd_multi, "",
     "Begins a transaction."},
    {"persist", 2, KEYS_FIRST, RW | TTL, cmd_persist, "key", "Removes the time to live."},
    {"pexpire", -3, KEYS_FIRST, RW | ONE, cmd_expire, "key milliseconds [NX|XX|GT|LT]",
     "Sets the time to live."},
    {"pexpireat", -3, KEYS_FIRST, RW | COMMAND_UNIX_TIME | ONE, cmd_expire,
     "key unix-milliseconds [NX|XX|GT|LT]", "Sets the time to live by the gateway's clock."},
    {"pexpiretime", 2, KEYS_FIRST, R | COMMAND_UNIX_TIME | TTL, cmd_ttl, "key",
     "Returns when a key expires, in Unix milliseconds."},
    {"ping", -1, KEYS_NONE, COMMAND_SUBSCRIBED | COMMAND_EARLY, cmd_ping, "[text]",
     "Answers without asking the replicas."},
    {"psetex", 4, KEYS_FIRST, W | ONE, cmd_setex, "key milliseconds value",
     "Writes a value that expires."},
    {"psubscribe", -2, KEYS_NONE, LISTENS | COMMAND_PATTERNS, cmd_subscribe, "pattern...",
     "Listens to the matching channels of this gateway."},
    {"pttl", 2, KEYS_FIRST, R | TTL, cmd_ttl, "key",
     "Returns the milliseconds that a key has left."},
    {"publish", 3, KEYS_NONE, W | COMMAND_PUBSUB, cmd_publish, "channel message",
     "Sends a message to the listeners at this gateway."},
    {"punsubscribe", -1, KEYS_NONE, LISTENS | COMMAND_PATTERNS, cmd_unsubscribe, "[pattern...]",
     "Stops listening to patterns."},
    {"quit", -1, KEYS_NONE, ANY_TIME, cmd_quit, "", "Ends the connection."},
    {"readonly", 1, KEYS_NONE, 0, cmd_no_cluster, "",
     "Fails as on a Redis without cluster support."},
    {"readwrite", 1, KEYS_NONE, 0, cmd_no_cluster, "",
     "Fails as on a Redis without cluster support."},
    {"rename", 3, KEYS_TWO, RW | TTL, cmd_rename, "key newkey",
     "Moves a value with its time to live."},
    {"renamenx", 3, KEYS_TWO, RW | TTL, cmd_renamenx, "key newkey",
     "As RENAME, unless the new key exists."},
    {"reset", 1, KEYS_NONE, ANY_TIME, cmd_reset, "", "Makes the connection as it was when new."},
    {"scan", -2, KEYS_NONE, COMMAND_SCAN, cmd_scan, "cursor [MATCH pattern] [COUNT n] [TYPE type]",
     "Lists keys in bytewise order."},
    {"script", -2, KEYS_NONE, COMMAND_CONTAINER, NULL, "", "Commands about scripts."},
    {"select", 2, KEYS_NONE, 0, cmd_select, "0", "Chooses the only database."},
    {"set", -3, KEYS_FIRST, W | ONE, cmd_set,
     "key value [NX|XX|IFEQ old] [GET] [EX|PX|EXAT|PXAT time | KEEPTTL]",
     "Writes a value; a condition, GET or KEEPTTL also reads it."},
    {"setex", 4, KEYS_FIRST, W | COMMAND_SECONDS | ONE, cmd_setex, "key seconds value",
     "Writes a value that expires."},
    {"setnx", 3, KEYS_FIRST, RW | ONE, cmd_setnx, "key value",
     "Writes a value unless the key exists."},
    {"strlen", 2, KEYS_FIRST, R | ONE, cmd_strlen, "key", "Returns the length of a value."},
    {"subscribe", -2, KEYS_NONE, R | LISTENS, cmd_subscribe, "channel...",
     "Listens to channels of this gateway."},
    {"time", 1, KEYS_NONE, 0, cmd_time, "", "Returns the gateway's time."},
    {"touch", -2, KEYS_ALL, R | EACH | ONE, cmd_exists, "key...", "As EXISTS."},
    {"ttl", 2, KEYS_FIRST, R | COMMAND_SECONDS | TTL, cmd_ttl, "key",
     "Returns the seconds that a key has left."},
    {"type", 2, KEYS_FIRST, R | ONE, cmd_type, "key", "Returns string or none."},
    {"unlink", -2, KEYS_ALL, RW | EACH | ONE, cmd_del, "key...", "As DEL."},
    {"unsubscribe", -1, KEYS_NONE, LISTENS, cmd_unsubscribe, "[channel...]",
     "Stops listening to channels."},
    {"unwatch", 1, KEYS_NONE, 0, cmd_unwatch, "", "Forgets the watched keys."},
    {"wait", 3, KEYS_NONE, 0, cmd_wait, "replicas milliseconds",
     "Returns at once how many further replicas hold every acknowledged write."},
    {"watch", -2, KEYS_ALL, R | COMMAND_CONTROL | COMMAND_ALONE, cmd_watch, "key...",
     "Makes the next EXEC fail if one of the keys changes."},
};

const struct command subcommands[] = {
    {"client|getname", 2, KEYS_NONE, 0, cmd_client_getname, "", "Returns the connection's name."},
    {"client|help", 2, KEYS_NONE, 0, cmd_help, "", "Lists the subcommands."},
    {"client|id", 2, KEYS_NONE, 0, cmd_client_id, "", "Returns the connection's number."},
    {"client|info", 2, KEYS_NONE, 0, cmd_client_info, "", "Describes this connection."},
    {"client|kill", -3, KEYS_NONE, COMMAND_NO_MULTI, cmd_client_kill,
     "address | [ID id] [ADDR address] [USER name] [TYPE type] [MAXAGE s] [SKIPME NO]",
     "Closes connections of the same user."},
    {"client|list", -2, KEYS_NONE, 0, cmd_client_list, "[TYPE normal|pubsub | ID id...]",
     "Describes the user's connections, or all with the right status."},
    {"client|no-evict", 3, KEYS_NONE, 0, cmd_client_switch, "ON|OFF", "Has no effect."},
    {"client|no-touch", 3, KEYS_NONE, 0, cmd_client_switch, "ON|OFF", "Has no effect."},
    {"client|setinfo", 4, KEYS_NONE, 0, cmd_client_setinfo, "LIB-NAME|LIB-VER text",
     "Names the client's library."},
    {"client|setname", 3, KEYS_NONE, 0, cmd_client_setname, "name", "Names the connection."},
    {"command|count", 2, KEYS_NONE, 0, cmd_command_count, "", "Counts the commands."},
    {"command|docs", -2, KEYS_NONE, 0, cmd_command_docs, "[name...]", "Says what commands do."},
    {"command|getkeys", -3, KEYS_NONE, 0, cmd_command_getkeys, "name [argument...]",
     "Returns the keys among the arguments."},
    {"command|help", 2, KEYS_NONE, 0, cmd_help, "", "Lists the subcommands."},
    {"command|info", -2, KEYS_NONE, 0, cmd_command_info, "[name...]", "Describes commands."},
    {"command|list", -2, KEYS_NONE, 0, cmd_command_list, "[FILTERBY PATTERN pattern]",
     "Names the commands."},
    {"config|get", -3, KEYS_NONE, 0, cmd_config_get, "pattern...",
     "Returns the settings that clients ask for."},
    {"config|help", 2, KEYS_NONE, 0, cmd_help, "", "Lists the subcommands."},
    {"script|exists", -3, KEYS_NONE, 0, cmd_script_exists, "sha1...", "Says which are loaded."},
    {"script|flush", -2, KEYS_NONE, 0, cmd_script_flush, "[SYNC|ASYNC]", "Unloads all scripts."},
    {"script|help", 2, KEYS_NONE, 0, cmd_help, "", "Lists the subcommands."},
    {"script|load", 3, KEYS_NONE, 0, cmd_script_load, "script", "Loads a known script."},
};

const size_t commands_n = sizeof(commands) / sizeof(commands[0]);
const size_t subcommands_n = sizeof(subcommands) / sizeof(subcommands[0]);

const char *command_name_within(const struct command *sub, const struct command *container)
{
    size_t n = strlen(container->name);

    return strncmp(sub->name, container->name, n) == 0 && sub->name[n] == '|' ? sub->name + n + 1
                                                                              : NULL;
}

static const struct command *find_within(const struct command *container, struct bytes word)
{
    for (size_t i = 0; i < subcommands_n; i++) {
        const char *name = command_name_within(&subcommands[i], container);

        if (name != NULL && word_is(word, name)) {
            return &subcommands[i];
        }
    }
    return container;
}

const struct command *command_find(const struct bytes *argv, size_t argc)
{
    for (size_t low = 0, high = commands_n; low < high;) {
        size_t middle = (low + high) / 2;
        const struct command *c = &commands[middle];
        int order = word_compare(argv[0], c->name);

        if (order == 0) {
            return (c->flags & COMMAND_CONTAINER) != 0 && argc > 1 ? find_within(c, argv[1]) : c;
        }
        if (order < 0) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    return NULL;
}

bool command_takes(const struct command *command, size_t argc)
{
    if (command->keys == KEYS_PAIRS && argc % 2 == 0) {
        return false;
    }
    return command->arity < 0 ? argc >= (size_t)-command->arity : argc == (size_t)command->arity;
}

struct key_places command_keys(const struct command *command, const struct bytes *argv, size_t argc)
{
    int64_t n;

    switch (command_takes(command, argc) ? command->keys : KEYS_NONE) {
    case KEYS_FIRST:
        return (struct key_places){1, 1, 1};
    case KEYS_TWO:
        return (struct key_places){1, 1, 2};
    case KEYS_ALL:
        return (struct key_places){1, 1, (uint32_t)argc - 1};
    case KEYS_PAIRS:
        return (struct key_places){1, 2, (uint32_t)argc / 2};
    case KEYS_COUNTED:
        if (word_to_integer(argv[2], &n) && n > 0 && (size_t)n <= argc - 3) {
            return (struct key_places){3, 1, (uint32_t)n};
        }
        break;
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
