// SPDX-License-Identifier: Apache-2.0
/* OBJECT and MEMORY: how a key is stored. */
#include "gateway/commands/keys/count.h"
#include "gateway/commands/server/admin.h"
#include "gateway/objects/storage.h"
#include "gateway/objects/types.h"

enum { EMBSTR_MAX = 44 };

/* Tools know only the names of Redis. An object that lies in its root gets the compact one. */
static const char *encoding_of(const struct cell *cell)
{
    const struct data_type *type = &data_types[cell->kind];
    const struct bytes value = buffer_bytes(&cell->value);
    int64_t number;

    if (cell->kind == AVO_STRING) {
        return word_to_integer(value, &number) ? "int" : value.n <= EMBSTR_MAX ? "embstr" : "raw";
    }
    return object_root_id(value) == 0 ? type->encoding : type->paged_encoding;
}

static void cmd_object_encoding(struct call *c)
{
    if (call_cell(c, 0)->exists) {
        reply_text(&c->reply, encoding_of(call_cell(c, 0)));
    } else {
        reply_null(&c->reply);
    }
}

static void cmd_object_refcount(struct call *c)
{
    if (call_cell(c, 0)->exists) {
        reply_integer(&c->reply, 1);
    } else {
        reply_null(&c->reply);
    }
}

static void cmd_object_untracked(struct call *c)
{
    if (call_cell(c, 0)->exists) {
        reply_error(&c->reply,
                    "ERR Each replica sees only some of the reads of a key, so its idle "
                    "time and frequency are not known; 'avocado top --keys' shows the hot keys");
    } else {
        reply_null(&c->reply);
    }
}

static void cmd_memory_usage(struct call *c)
{
    struct cell *cell = call_cell(c, 0);
    struct object *o = NULL;
    int64_t samples;

    if (c->argc != 3 && (c->argc != 5 || !word_is(c->argv[3], "samples"))) {
        call_fail_syntax(c);
    } else if (c->argc == 5 && !call_integer(c, c->argv[4], &samples)) {
        return;
    } else if (!cell->exists) {
        reply_null(&c->reply);
    } else if (cell->kind == AVO_STRING || call_object(c, cell, cell->kind, false, &o)) {
        reply_integer(&c->reply,
                      (int64_t)(call_stored_key(c, 0).n +
                                (o != NULL ? object_bytes(o) : buffer_length(&cell->value))));
    }
}

static void reply_memory_stats(struct call *c)
{
    const struct session *s = c->session;
    uint64_t age_ms, keys = 0;
    const struct key_count *n = census_counts(s, &age_ms);
    const bool knows_usage = s->user->usage.is_known && session_may_see_status(s);

    for (size_t i = 0; n != NULL && i < KEY_SPACE_DATABASES; i++) {
        keys += n[i].keys;
    }
    reply_map(&c->reply, (size_t)knows_usage + (n != NULL));
    if (knows_usage) {
        reply_integer_pair(&c->reply, "total.allocated", (int64_t)s->user->usage.memory_used);
    }
    if (n != NULL) {
        reply_integer_pair(&c->reply, "keys.count", (int64_t)keys);
    }
}

static void cmd_memory_stats(struct call *c)
{
    census_await(c, reply_memory_stats, false);
}

enum { LOOKS = COMMAND_READ | COMMAND_NO_VALUE };

static const struct command rows[] = {
    {"memory", -2, KEYS_NONE, COMMAND_CONTAINER, CAT_SLOW, NULL, "", "Commands about memory."},
    {"memory|doctor", 2, KEYS_NONE, COMMAND_NO_EFFECT, CAT_SLOW, cmd_refuse, "",
     "Use `avocado doctor`."},
    {"memory|help", 2, KEYS_NONE, 0, CAT_SLOW, cmd_help, "", "Lists the subcommands."},
    {"memory|stats", 2, KEYS_NONE, COMMAND_IN_SCRIPT, CAT_SLOW, cmd_memory_stats, "",
     "Returns used memory and keys, as INFO."},
    {"memory|usage", -3, KEYS_SECOND, COMMAND_READ, CAT_SLOW, cmd_memory_usage, "key [SAMPLES n]",
     "Returns the bytes of a key and its value at one replica, without overhead."},
    {"object", -2, KEYS_NONE, COMMAND_CONTAINER, CAT_KEYSPACE, NULL, "",
     "Commands about how a key is stored."},
    {"object|encoding", 3, KEYS_SECOND, COMMAND_READ, CAT_KEYSPACE, cmd_object_encoding, "key",
     "Names the nearest encoding of Redis; listpack for an object without pages."},
    {"object|freq", 3, KEYS_SECOND, LOOKS | COMMAND_NO_EFFECT, CAT_KEYSPACE, cmd_object_untracked,
     "key", "No replica sees all reads of a key."},
    {"object|help", 2, KEYS_NONE, 0, CAT_KEYSPACE, cmd_help, "", "Lists the subcommands."},
    {"object|idletime", 3, KEYS_SECOND, LOOKS | COMMAND_NO_EFFECT, CAT_KEYSPACE,
     cmd_object_untracked, "key", "No replica sees all reads of a key."},
    {"object|refcount", 3, KEYS_SECOND, LOOKS, CAT_KEYSPACE, cmd_object_refcount, "key",
     "Returns 1."},
};

const struct family inspect_family = {.group = "generic", FAMILY_COMMANDS(rows)};
