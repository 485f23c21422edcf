// SPDX-License-Identifier: Apache-2.0
/* Commands about keys as such. */
#include "gateway/commands/keys/keys.h"
#include "gateway/engine/call.h"
#include "gateway/engine/dates.h"
#include "gateway/objects/types.h"
#include "gateway/pubsub/events.h"

void cmd_del(struct call *c)
{
    each_key(c, AVO_DELETE, AVO_IF_PRESENT, EACH_COUNT);
}

static void cmd_exists(struct call *c)
{
    each_key(c, AVO_GET, AVO_ALWAYS, EACH_COUNT);
}

static void cmd_delifeq(struct call *c)
{
    struct avo_request *q = call_request(c, AVO_DELETE);

    q->when = AVO_IF_VALUE;
    q->expect = c->argv[c->argc - 1].p;
    q->expect_len = c->argv[c->argc - 1].n;
    call_ask(c, then_boolean);
}

static void cmd_delex(struct call *c)
{
    enum avo_condition when = AVO_IF_PRESENT;

    if (c->argc == 4 && word_is(c->argv[2], "ifeq")) {
        cmd_delifeq(c);
    } else if (c->argc != 2 && (c->argc != 4 || !comparison_is_named(c->argv[2]))) {
        call_fail_syntax(c);
    } else if (c->argc == 4 && !comparison_evaluate(c, c->argv[2], c->argv[3], &when)) {
        return;
    } else if (when == AVO_IF_PRESENT) {
        cmd_del(c);
    } else {
        reply_integer(&c->reply, 0);
    }
}

/* GW-20: the time is counted from the date, so that one move after another adds nothing to it. */
void copy_cell(struct call *c, struct cell *to, struct cell *from)
{
    call_copy_value(c, to, from);
    if (from->ttl_ms != 0) {
        expiry_set_date(c, to, call_key_date_ms(c, from));
    }
}

static void rename_key(struct call *c, bool replaces)
{
    struct cell *from = call_cell(c, 0), *to = call_cell(c, 1);
    bool moves = from != to && (replaces || !to->exists);

    if (!from->exists) {
        reply_error(&c->reply, "ERR no such key");
        return;
    }
    if (moves) {
        copy_cell(c, to, from);
        cell_delete(from);
        call_notify(c, EVENT_GENERIC, "rename_from", c->argv[1]);
        call_notify(c, EVENT_GENERIC, "rename_to", c->argv[2]);
    }
    if (replaces) {
        reply_ok(&c->reply);
    } else {
        reply_integer(&c->reply, moves);
    }
}

static void cmd_rename(struct call *c)
{
    rename_key(c, true);
}

static void cmd_renamenx(struct call *c)
{
    rename_key(c, false);
}

/* False: it has replied. */
static bool read_copy_options(struct call *c, uint8_t *ret_database, bool *ret_replaces)
{
    *ret_database = c->database;
    *ret_replaces = false;
    for (size_t i = 3; i < c->argc; i++) {
        if (word_is(c->argv[i], "replace")) {
            *ret_replaces = true;
        } else if (!word_is(c->argv[i], "db") || i + 1 == c->argc) {
            call_fail_syntax(c);
            return false;
        } else if (!call_database(c, c->argv[++i], ret_database)) {
            return false;
        }
    }
    return true;
}

/* The copy of a key in another place than the first key's. NULL: it has replied. */
static struct cell *open_target(struct call *c, uint8_t database, struct bytes key)
{
    struct cell *to = call_open(c, database, key, ACCESS_WRITE);

    if (to == call_cell(c, 0)) {
        reply_error(&c->reply, "ERR source and destination objects are the same");
        return NULL;
    }
    return to;
}

static void cmd_copy(struct call *c)
{
    struct cell *from = call_cell(c, 0), *to;
    uint8_t database;
    bool replaces;

    if (!read_copy_options(c, &database, &replaces) ||
        (to = open_target(c, database, c->argv[2])) == NULL) {
        return;
    }
    reply_integer(&c->reply, from->exists && (replaces || !to->exists));
    if (from->exists && (replaces || !to->exists)) {
        copy_cell(c, to, from);
        call_notify_in(c, database, EVENT_GENERIC, "copy_to", c->argv[2]);
    }
}

static void cmd_move(struct call *c)
{
    struct cell *from = call_cell(c, 0), *to;
    uint8_t database;

    if (!call_database(c, c->argv[2], &database) ||
        (to = open_target(c, database, c->argv[1])) == NULL) {
        return;
    }
    reply_integer(&c->reply, from->exists && !to->exists);
    if (from->exists && !to->exists) {
        copy_cell(c, to, from);
        cell_delete(from);
        call_notify(c, EVENT_GENERIC, "move_from", c->argv[1]);
        call_notify_in(c, database, EVENT_GENERIC, "move_to", c->argv[1]);
    }
}

static void then_type(struct call *c, const struct avo_result *result)
{
    reply_status(&c->reply, result->status == AVO_OK ? data_types[result->kind].name : "none");
}

static void cmd_type(struct call *c)
{
    call_request(c, AVO_GET)->flags = AVO_NO_VALUE;
    call_ask(c, then_type);
}

/* The value comes along, so that the holder of a lock can tell that the version is its own. */
static void then_tag(struct call *c, const struct avo_result *result)
{
    struct buffer text = {.memory = &c->session->memory};

    if (result->status != AVO_OK) {
        reply_null_array(&c->reply);
        return;
    }
    buffer_format(&text, "%016llx%08x%08x", (unsigned long long)result->version.ts,
                  result->version.writer, result->version.rmwc);
    reply_array(&c->reply, 2);
    reply_bulk(&c->reply, result_value(result));
    reply_bulk(&c->reply, buffer_bytes(&text));
    buffer_clear(&text);
}

static void cmd_tag(struct call *c)
{
    (void)call_request(c, AVO_GET);
    call_ask(c, then_tag);
}

enum {
    R = COMMAND_READ,
    RW = COMMAND_READ | COMMAND_WRITE,
    TTL = COMMAND_READS_TTL,
    EACH = COMMAND_DIVISIBLE,
    ONE = COMMAND_DIRECT,
};

static const struct command rows[] = {
    {"avocado.tag", 2, KEYS_FIRST, R | COMMAND_NO_MULTI | COMMAND_ALONE, CAT_KEYSPACE, cmd_tag,
     "key", "Returns the value and its version, which changes with every write and never repeats."},
    {"copy", -3, KEYS_TWO, RW | TTL | COMMAND_KEEPS_FIRST | COMMAND_OPENS, CAT_KEYSPACE, cmd_copy,
     "key newkey [DB number] [REPLACE]", "Copies a value with its time to live."},
    {"del", -2, KEYS_ALL, RW | COMMAND_NO_VALUE | EACH, CAT_KEYSPACE, cmd_del, "key...",
     "Deletes the keys, and counts those that existed."},
    {"delex", -2, KEYS_FIRST, RW, CAT_KEYSPACE, cmd_delex,
     "key [IFEQ|IFNE value | IFDEQ|IFDNE digest]",
     "Deletes a key, or only a string that meets the condition."},
    {"delifeq", 3, KEYS_FIRST, RW, CAT_KEYSPACE, cmd_delifeq, "key value",
     "Deletes a key that holds this value."},
    {"digest", 2, KEYS_FIRST, R, CAT_KEYSPACE | CAT_FAST, cmd_digest, "key",
     "Returns the XXH3 hash of a string."},
    {"exists", -2, KEYS_ALL, R | COMMAND_NO_VALUE | EACH | ONE, CAT_KEYSPACE | CAT_FAST, cmd_exists,
     "key...", "Counts the keys that exist."},
    {"move", 3, KEYS_FIRST, RW | TTL | COMMAND_OPENS, CAT_KEYSPACE | CAT_FAST, cmd_move,
     "key database", "Moves a key to another database, unless it exists there."},
    {"rename", 3, KEYS_TWO, RW | TTL, CAT_KEYSPACE, cmd_rename, "key newkey",
     "Moves a value with its time to live."},
    {"renamenx", 3, KEYS_TWO, RW | TTL, CAT_KEYSPACE | CAT_FAST, cmd_renamenx, "key newkey",
     "As RENAME, unless the new key exists."},
    {"touch", -2, KEYS_ALL, R | COMMAND_NO_VALUE | EACH | ONE, CAT_KEYSPACE | CAT_FAST, cmd_exists,
     "key...", "As EXISTS."},
    {"type", 2, KEYS_FIRST, R | COMMAND_NO_VALUE | ONE, CAT_KEYSPACE | CAT_FAST, cmd_type, "key",
     "Returns the type of a key."},
    {"unlink", -2, KEYS_ALL, RW | COMMAND_NO_VALUE | EACH, CAT_KEYSPACE | CAT_FAST, cmd_del,
     "key...", "As DEL."},
};

const struct family keys_family = {.group = "generic", FAMILY_COMMANDS(rows)};
