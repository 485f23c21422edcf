// SPDX-License-Identifier: Apache-2.0
/* FCALL and FUNCTION. */
#include "gateway/lua/library.h"
#include "gateway/rdb/input.h"
#include "gateway/rdb/writer.h"

static struct bytes read_catalog(lua_State *L)
{
    return buffer_bytes(&catalog_open(L, 0)->value);
}

static unsigned flags_of_function(lua_State *L)
{
    lua_Integer flags;

    lua_rawgeti(L, -1, FUNCTION_FLAGS);
    flags = lua_tointeger(L, -1);
    lua_pop(L, 1);
    return (unsigned)flags;
}

static int fcall(lua_State *L)
{
    struct run *r = run_of(L);
    struct call *c = r->call;
    struct library library;
    struct bytes name;
    int64_t keys_n;

    if (!catalog_find_function(read_catalog(L), c->argv[1], &library)) {
        vm_raise(L, "Function not found");
    }
    if (!word_to_integer(c->argv[2], &keys_n)) {
        vm_raise(L, "Bad number of keys provided");
    }
    if (!run_has_keys(c, keys_n)) {
        return 0;
    }
    library_push_stored(L, &library);
    if (!library_push_function(L, c->argv[1])) {
        vm_raise(L, "Function not found");
    }
    r->is_read_only = (flags_of_function(L) & SCRIPT_NO_WRITES) != 0;
    if (!r->is_read_only && (c->command->flags & COMMAND_WRITE) == 0) {
        vm_raise(L, "Can not execute a script with write flag using *_ro command.");
    }
    lua_rawgeti(L, -1, FUNCTION_NAME);
    name = vm_string_argument(L, -1);
    lua_rawgeti(L, -2, FUNCTION_CALLBACK);
    run_push_arguments(L);
    run_script(L, 2, name);
    return 0;
}

/* ---- changes: they gather on the stack, and reach the cells when nothing can fail ---- */

enum { CATALOG = 1, SOURCES }; /* the new catalog; by name the new source, or false */

static struct bytes new_catalog(lua_State *L)
{
    return vm_string_argument(L, CATALOG);
}

static void begin_change(lua_State *L)
{
    lua_settop(L, 0);
    vm_push(L, buffer_bytes(&catalog_open(L, ACCESS_WRITE)->value));
    lua_newtable(L);
}

static void remove_library(lua_State *L, const struct library *library)
{
    const struct bytes all = new_catalog(L);
    const size_t start = (size_t)(library->line.p - all.p), end = start + library->line.n;

    vm_push(L, library->name);
    lua_pushboolean(L, false);
    lua_rawset(L, SOURCES);
    vm_push(L, (struct bytes){all.p, start});
    vm_push(L, (struct bytes){all.p + end + 1, end < all.n ? all.n - end - 1 : 0});
    lua_concat(L, 2);
    lua_replace(L, CATALOG);
}

static void remove_all(lua_State *L)
{
    struct bytes rest = new_catalog(L);
    struct library library;

    while (catalog_next(&rest, &library)) {
        vm_push(L, library.name);
        lua_pushboolean(L, false);
        lua_rawset(L, SOURCES);
    }
    lua_pushliteral(L, "");
    lua_replace(L, CATALOG);
}

/* Appends the names of the functions on top to the line below them, and pops the functions. */
static void list_functions(lua_State *L)
{
    const int functions = lua_gettop(L), n = (int)lua_objlen(L, functions);
    struct library other;

    for (int i = 1; i <= n; i++) {
        lua_pushvalue(L, functions - 1);
        lua_pushliteral(L, " ");
        lua_rawgeti(L, functions, i);
        lua_rawgeti(L, -1, FUNCTION_NAME);
        lua_remove(L, -2);
        vm_spend(vm_of(L), new_catalog(L).n);
        if (catalog_find_function(new_catalog(L), vm_string_argument(L, -1), &other)) {
            vm_raise(L, "Function %s already exists", lua_tostring(L, -1));
        }
        lua_concat(L, 3);
        lua_replace(L, functions - 1);
    }
    lua_pop(L, 1);
}

/* Pops the source. `quote` surrounds the name in an error, as Redis has it. */
static void add_library(lua_State *L, bool replaces, const char *quote)
{
    const struct bytes source = vm_string_argument(L, -1);
    const int top = lua_gettop(L);
    char sha1[ENGINE_SHA1_TEXT];
    struct library old;
    struct bytes name;

    library_push_new(L, source, &name);
    vm_push(L, name);
    if (catalog_find_library(new_catalog(L), name, &old)) {
        if (!replaces) {
            vm_raise(L, "Library %s%s%s already exists", quote, lua_tostring(L, -1), quote);
        }
        remove_library(L, &old);
    }
    run_of(L)->call->session->engine->sha1(source, sha1);
    lua_pushvalue(L, CATALOG);
    (void)lua_pushfstring(L, "%s %s", lua_tostring(L, top + 2), sha1);
    lua_pushvalue(L, top + 1);
    list_functions(L);
    lua_pushliteral(L, "\n");
    lua_concat(L, 3);
    lua_replace(L, CATALOG);
    lua_pushvalue(L, top);
    lua_rawset(L, SOURCES);
    lua_settop(L, top - 1);
}

static void store(struct cell *cell, struct bytes value)
{
    if (value.n > 0) {
        cell_set(cell, value);
    } else if (cell->exists) {
        cell_delete(cell);
    }
}

static void end_change(lua_State *L)
{
    for (int pass = 0; pass < 2; pass++) { /* Only the first can fail. */
        for (lua_pushnil(L); lua_next(L, SOURCES); lua_pop(L, 1)) {
            struct cell *cell = library_open(L, vm_string_argument(L, -2), ACCESS_WRITE);

            if (pass > 0) {
                store(cell, lua_isstring(L, -1) ? vm_string_argument(L, -1) : word_of(""));
            }
        }
    }
    store(catalog_open(L, ACCESS_WRITE), new_catalog(L));
}

static int function_load(lua_State *L)
{
    struct call *c = run_of(L)->call;
    struct bytes source = c->argv[c->argc - 1], name;

    for (size_t i = 2; i < c->argc - 1; i++) {
        if (!word_is(c->argv[i], "replace")) {
            reply_error(&c->reply, "ERR Unknown option given: %.*s", WORD_QUOTE(c->argv[i]));
            return 0;
        }
    }
    begin_change(L);
    vm_push(L, source);
    if (shebang_of_library(c, &source, &name)) {
        add_library(L, c->argc > 3, "'");
        end_change(L);
        reply_bulk(&c->reply, name);
    }
    return 0;
}

static int function_delete(lua_State *L)
{
    struct call *c = run_of(L)->call;
    struct library library;

    begin_change(L);
    if (!catalog_find_library(new_catalog(L), c->argv[2], &library)) {
        vm_raise(L, "Library not found");
    }
    remove_library(L, &library);
    end_change(L);
    reply_ok(&c->reply);
    return 0;
}

static void check_arity(lua_State *L, size_t most)
{
    const struct call *c = run_of(L)->call;

    if (c->argc > most) {
        vm_push(L, c->argv[1]);
        vm_raise(L, "unknown subcommand or wrong number of arguments for '%s'. Try FUNCTION HELP.",
                 lua_tostring(L, -1));
    }
}

static int function_flush(lua_State *L)
{
    struct call *c = run_of(L)->call;

    check_arity(L, 3);
    if (c->argc == 3 && !word_is(c->argv[2], "sync") && !word_is(c->argv[2], "async")) {
        vm_raise(L, "FUNCTION FLUSH only supports SYNC|ASYNC option");
    }
    begin_change(L);
    remove_all(L);
    end_change(L);
    reply_ok(&c->reply);
    return 0;
}

/* ---- the payloads of DUMP and RESTORE, which Redis reads and writes too ---- */

/* Takes the next source off the payload, and pushes it. */
static void push_source(lua_State *L, struct bytes *rest)
{
    struct run *r = run_of(L);
    struct rdb_reader reader = {.memory = &r->memory, .window = *rest};
    struct bytes source;

    if (input_byte(&reader) != RDB_OP_FUNCTION) {
        vm_raise(L, "given type is not a function");
    }
    source = input_string(&reader, &r->buffer);
    *rest = reader.window;
    rdb_reader_fini(&reader);
    if (!input_is_good(&reader)) {
        vm_raise(L, "failed loading the given functions payload");
    }
    vm_push(L, source);
}

static int function_restore(lua_State *L)
{
    struct call *c = run_of(L)->call;
    const struct bytes policy = c->argc > 3 ? c->argv[3] : word_of("append");
    struct bytes rest = c->argv[2];

    check_arity(L, 4);
    if (!word_is(policy, "append") && !word_is(policy, "replace") && !word_is(policy, "flush")) {
        vm_raise(L, "Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
    }
    if (!rdb_payload_is_intact(rest)) {
        vm_raise(L, "DUMP payload version or checksum are wrong");
    }
    begin_change(L);
    if (word_is(policy, "flush")) {
        remove_all(L);
    }
    for (rest.n -= RDB_FOOTER_LEN; rest.n > 0;) {
        push_source(L, &rest);
        add_library(L, word_is(policy, "replace"), "");
    }
    end_change(L);
    reply_ok(&c->reply);
    return 0;
}

static int function_dump(lua_State *L)
{
    struct run *r = run_of(L);
    struct bytes rest = read_catalog(L);
    struct library library;

    while (catalog_next(&rest, &library)) {
        rdb_put_byte(&r->buffer, RDB_OP_FUNCTION);
        rdb_put_string(&r->buffer, buffer_bytes(&library_open(L, library.name, 0)->value));
    }
    rdb_put_footer(&r->buffer, RDB_REDIS_7_0);
    if (r->memory.failed) {
        vm_abort(r->vm, VM_NO_MEMORY);
    }
    reply_bulk(&r->call->reply, buffer_bytes(&r->buffer));
    return 0;
}

/* ---- descriptions ---- */

static void describe_function(lua_State *L, struct reply *reply)
{
    const unsigned flags = flags_of_function(L);

    reply_map(reply, 3);
    reply_text(reply, "name");
    lua_rawgeti(L, -1, FUNCTION_NAME);
    reply_bulk(reply, vm_string_argument(L, -1));
    reply_text(reply, "description");
    lua_rawgeti(L, -2, FUNCTION_DESCRIPTION);
    if (lua_isnil(L, -1)) {
        reply_null(reply);
    } else {
        reply_bulk(reply, vm_string_argument(L, -1));
    }
    reply_text(reply, "flags");
    reply_set(reply, (size_t)__builtin_popcount(flags));
    for (unsigned i = 0; i < SCRIPT_FLAGS_N; i++) {
        if ((flags >> i & 1) != 0) {
            reply_status(reply, script_flag_names[i]);
        }
    }
    lua_pop(L, 3);
}

static void describe_library(lua_State *L, const struct library *library, bool with_code)
{
    struct reply *reply = &run_of(L)->call->reply;

    library_push_stored(L, library);
    reply_map(reply, with_code ? 4 : 3);
    reply_text(reply, "library_name");
    reply_bulk(reply, library->name);
    reply_text(reply, "engine");
    reply_text(reply, "LUA");
    reply_text(reply, "functions");
    reply_array(reply, lua_objlen(L, -1));
    for (int i = 1; i <= (int)lua_objlen(L, -1); i++) {
        lua_rawgeti(L, -1, i);
        describe_function(L, reply);
    }
    if (with_code) {
        reply_text(reply, "library_code");
        reply_bulk(reply, buffer_bytes(&library_open(L, library->name, 0)->value));
    }
    lua_pop(L, 1);
}

static int function_list(lua_State *L)
{
    struct call *c = run_of(L)->call;
    struct bytes pattern = word_of("*"), catalog, rest;
    bool with_code = false, has_pattern = false;
    struct library library;
    size_t n = 0;

    for (size_t i = 2; i < c->argc; i++) {
        if (!with_code && word_is(c->argv[i], "withcode")) {
            with_code = true;
        } else if (has_pattern || !word_is(c->argv[i], "libraryname")) {
            reply_error(&c->reply, "ERR Unknown argument %.*s", WORD_QUOTE(c->argv[i]));
            return 0;
        } else if (++i == c->argc || c->argv[i].n > WORD_PATTERN_MAX) {
            vm_raise(L, i == c->argc ? "library name argument was not given"
                                     : "the pattern is longer than 256 bytes");
        } else {
            has_pattern = true;
            pattern = c->argv[i];
        }
    }
    for (rest = catalog = read_catalog(L); catalog_next(&rest, &library);) {
        vm_spend(vm_of(L), pattern.n * library.name.n);
        n += word_matches(pattern, library.name);
    }
    reply_array(&c->reply, n);
    while (catalog_next(&catalog, &library)) {
        vm_spend(vm_of(L), pattern.n * library.name.n);
        if (word_matches(pattern, library.name)) {
            describe_library(L, &library, with_code);
        }
    }
    return 0;
}

static void describe_slow_function(struct call *c, const struct user_scripts *u)
{
    const struct run *r = LIST_FIRST(&u->slow);

    while (r != NULL && !r->is_function) {
        r = LIST_NEXT(r, slow_link);
    }
    if (r == NULL) {
        reply_null(&c->reply);
        return;
    }
    reply_map(&c->reply, 3);
    reply_text(&c->reply, "name");
    reply_bulk(&c->reply, r->call->argv[1]);
    reply_text(&c->reply, "command");
    reply_array(&c->reply, r->call->argc);
    for (size_t i = 0; i < r->call->argc; i++) {
        reply_bulk(&c->reply, r->call->argv[i]);
    }
    reply_integer_pair(&c->reply, "duration_ms",
                       (int64_t)(c->session->engine->now_ms - r->began_ms));
}

static int function_stats(lua_State *L)
{
    struct call *c = run_of(L)->call;
    struct bytes rest = read_catalog(L);
    int64_t libraries_n = 0, functions_n = 0;
    struct library library;

    for (; catalog_next(&rest, &library); libraries_n++) {
        while (next_word(&library.functions, " ").n > 0) {
            functions_n++;
        }
    }
    reply_map(&c->reply, 2);
    reply_text(&c->reply, "running_script");
    describe_slow_function(c, run_of(L)->user);
    reply_text(&c->reply, "engines");
    reply_map(&c->reply, 1);
    reply_text(&c->reply, "LUA");
    reply_map(&c->reply, 2);
    reply_integer_pair(&c->reply, "libraries_count", libraries_n);
    reply_integer_pair(&c->reply, "functions_count", functions_n);
    return 0;
}

/* ---- the table ---- */

#define HANDLER(body)                                                                              \
    static void cmd_##body(struct call *c)                                                         \
    {                                                                                              \
        run_protected(&(struct run){.call = c, .is_function = true}, body);                        \
    }

HANDLER(fcall)
HANDLER(function_delete)
HANDLER(function_dump)
HANDLER(function_flush)
HANDLER(function_list)
HANDLER(function_load)
HANDLER(function_restore)
HANDLER(function_stats)

static void cmd_function_kill(struct call *c)
{
    run_kill(c, true);
}

enum {
    READS = COMMAND_READ | COMMAND_OPENS | COMMAND_NO_SCRIPT,
    WRITES = READS | COMMAND_WRITE,
};

static const struct command commands[] = {
    {"fcall", -3, KEYS_COUNTED, WRITES, CAT_SCRIPTING, cmd_fcall,
     "function numkeys [key ...] [arg ...]", "Runs a stored function as one transaction."},
    {"fcall_ro", -3, KEYS_COUNTED, READS, CAT_SCRIPTING, cmd_fcall,
     "function numkeys [key ...] [arg ...]", "Runs a stored function that has the flag no-writes."},
    {"function", -2, KEYS_NONE, COMMAND_CONTAINER, CAT_SCRIPTING, NULL, "subcommand",
     "Manages the cluster's libraries of functions."},
    {"function|delete", 3, KEYS_NONE, WRITES, CAT_SCRIPTING | CAT_WRITE, cmd_function_delete,
     "library", "Deletes a library."},
    {"function|dump", 2, KEYS_NONE, READS, CAT_SCRIPTING, cmd_function_dump, "",
     "Returns all libraries in Redis' format."},
    {"function|flush", -2, KEYS_NONE, WRITES, CAT_SCRIPTING | CAT_WRITE, cmd_function_flush,
     "[ASYNC|SYNC]", "Deletes all libraries."},
    {"function|help", 2, KEYS_NONE, 0, CAT_SCRIPTING, cmd_help, "", "Lists the subcommands."},
    {"function|kill", 2, KEYS_NONE, 0, CAT_SCRIPTING, cmd_function_kill, "",
     "Ends this user's slow functions, and drops their writes."},
    {"function|list", -2, KEYS_NONE, READS, CAT_SCRIPTING, cmd_function_list,
     "[LIBRARYNAME pattern] [WITHCODE]", "Describes the libraries."},
    {"function|load", -3, KEYS_NONE, WRITES, CAT_SCRIPTING | CAT_WRITE, cmd_function_load,
     "[REPLACE] code", "Stores a library in the cluster."},
    {"function|restore", -3, KEYS_NONE, WRITES | COMMAND_LONG_ARGUMENTS, CAT_SCRIPTING | CAT_WRITE,
     cmd_function_restore, "payload [FLUSH|APPEND|REPLACE]",
     "Stores the libraries of a FUNCTION DUMP."},
    {"function|stats", 2, KEYS_NONE, READS, CAT_SCRIPTING, cmd_function_stats, "",
     "Counts libraries and functions, and names one of this user's that is slow."},
};

const struct family functions_family = {.group = "scripting", FAMILY_COMMANDS(commands)};
