// SPDX-License-Identifier: Apache-2.0
/* The JSON commands, which answer as those of RedisJSON do. */
#include "gateway/commands/json/job.h"

enum { R = COMMAND_READ, RW = COMMAND_READ | COMMAND_WRITE };

static const struct command rows[] = {
    {"json.arrappend", -4, KEYS_FIRST, RW, CAT_JSON, cmd_json_arrappend, "key path value...",
     "Appends values to arrays."},
    {"json.arrindex", -4, KEYS_FIRST, R, CAT_JSON, cmd_json_arrindex,
     "key path value [start [stop]]", "Returns the first index of a value in arrays."},
    {"json.arrinsert", -5, KEYS_FIRST, RW, CAT_JSON, cmd_json_arrinsert, "key path index value...",
     "Inserts values into arrays."},
    {"json.arrlen", -2, KEYS_FIRST, R, CAT_JSON, cmd_json_arrlen, "key [path]",
     "Returns the lengths of arrays."},
    {"json.arrpop", -2, KEYS_FIRST, RW, CAT_JSON, cmd_json_arrpop, "key [path [index]]",
     "Removes and returns an element of arrays, by default the last."},
    {"json.arrtrim", 5, KEYS_FIRST, RW, CAT_JSON, cmd_json_arrtrim, "key path start stop",
     "Keeps only a range of the elements of arrays."},
    {"json.clear", -2, KEYS_FIRST, RW, CAT_JSON, cmd_json_clear, "key [path]",
     "Empties arrays and objects, and sets numbers to 0."},
    {"json.del", -2, KEYS_FIRST, RW, CAT_JSON, cmd_json_del, "key [path]",
     "Deletes values, or the document."},
    {"json.forget", -2, KEYS_FIRST, RW, CAT_JSON, cmd_json_del, "key [path]", "As JSON.DEL."},
    {"json.get", -2, KEYS_FIRST, R | COMMAND_DIRECT, CAT_JSON, cmd_json_get,
     "key [INDENT text] [NEWLINE text] [SPACE text] [path...]",
     "Returns a document, or parts of it, as JSON."},
    {"json.merge", -4, KEYS_FIRST, RW, CAT_JSON, cmd_json_merge, "key path value",
     "Merges a patch into values, by the rules of RFC 7396."},
    {"json.mget", -3, KEYS_BUT_LAST, R, CAT_JSON, cmd_json_mget, "key... path",
     "Returns the same part of several documents."},
    {"json.mset", -4, KEYS_TRIPLES, RW, CAT_JSON, cmd_json_mset,
     "key path value [key path value...]", "Sets values in several documents at one instant."},
    {"json.numincrby", 4, KEYS_FIRST, RW, CAT_JSON, cmd_json_calculate, "key path number",
     "Adds to numbers."},
    {"json.nummultby", 4, KEYS_FIRST, RW | JSON_MULTIPLIES, CAT_JSON, cmd_json_calculate,
     "key path number", "Multiplies numbers."},
    {"json.objkeys", -2, KEYS_FIRST, R, CAT_JSON, cmd_json_objkeys, "key [path]",
     "Returns the names of the members of objects."},
    {"json.objlen", -2, KEYS_FIRST, R, CAT_JSON, cmd_json_objlen, "key [path]",
     "Counts the members of objects."},
    {"json.set", -4, KEYS_FIRST, RW, CAT_JSON, cmd_json_set, "key path value [NX|XX]",
     "Sets a document or values in it, and keeps its time to live."},
    {"json.strappend", -3, KEYS_FIRST, RW, CAT_JSON, cmd_json_strappend, "key [path] string",
     "Appends a JSON string to strings."},
    {"json.strlen", -2, KEYS_FIRST, R, CAT_JSON, cmd_json_strlen, "key [path]",
     "Returns the lengths of strings, in bytes."},
    {"json.toggle", 3, KEYS_FIRST, RW, CAT_JSON, cmd_json_toggle, "key path", "Inverts booleans."},
    {"json.type", -2, KEYS_FIRST, R, CAT_JSON, cmd_json_type, "key [path]",
     "Returns the types of values."},
};

/* To replace or delete whole documents, a command needs only the kinds of their keys. */
static unsigned need(const struct call *c, unsigned by_flags)
{
    command_handler *const run = c->command->run;
    bool is_whole = run == cmd_json_set || run == cmd_json_mset || run == cmd_json_del;

    for (size_t i = 0; is_whole && i < c->keys.n; i++) {
        const size_t path = key_place(c->keys, i) + 1;

        is_whole = path == c->argc || json_path_is_root(c->argv[path]);
    }
    return is_whole ? NEED_VERSION : by_flags;
}

const struct family json_family = {.group = "json", FAMILY_COMMANDS(rows), .need = need};
