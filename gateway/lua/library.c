// SPDX-License-Identifier: Apache-2.0
#include "gateway/lua/library.h"

#define SOURCE_PREFIX "library:"
/* Keys in the registry. */
#define LOADING_GLOBALS "loading"
#define REGISTERED "registered"

enum { FUNCTIONS_MAX = 1024 }; /* in one library */

/* ---- the catalog ---- */

/* A refusal has left its error in the reply, and nothing has been written by then. */
static struct cell *open_system_key(lua_State *L, struct bytes key, unsigned rights)
{
    struct run *r = run_of(L);
    struct cell *cell;

    if ((rights & ACCESS_WRITE) != 0 &&
        !session_may(r->call->session, ACCESS_READ | ACCESS_WRITE, word_of(""))) {
        reply_error(&r->call->reply, "NOPERM Functions run with the rights of their callers, so "
                                     "only a user who may read and write all keys can change them");
        run_abort(r, NULL);
    }
    cell = call_open(r->call, KEY_SPACE_SYSTEM, key, rights);
    if (cell == NULL) {
        run_abort(r, NULL);
    }
    return cell;
}

struct cell *catalog_open(lua_State *L, unsigned rights)
{
    return open_system_key(L, word_of("functions"), rights);
}

struct cell *library_open(lua_State *L, struct bytes name, unsigned rights)
{
    uint8_t key[sizeof(SOURCE_PREFIX) + LIBRARY_NAME_MAX] = SOURCE_PREFIX;

    CHECK(name.n <= LIBRARY_NAME_MAX);
    bytes_copy(key + strlen(SOURCE_PREFIX), name);
    return open_system_key(L, (struct bytes){key, strlen(SOURCE_PREFIX) + name.n}, rights);
}

bool catalog_next(struct bytes *rest, struct library *ret)
{
    while ((ret->line = next_word(rest, "\n")).n > 0) {
        ret->functions = ret->line;
        ret->name = next_word(&ret->functions, " ");
        ret->sha1 = next_word(&ret->functions, " ");
        if (ret->name.n <= LIBRARY_NAME_MAX && ret->sha1.n == SHA1_DIGITS) {
            return true;
        }
    }
    return false;
}

bool catalog_find_library(struct bytes catalog, struct bytes name, struct library *ret)
{
    while (catalog_next(&catalog, ret)) {
        if (bytes_equal(ret->name, name)) {
            return true;
        }
    }
    return false;
}

static bool is_same_name(struct bytes a, struct bytes b)
{
    size_t i = 0;

    while (a.n == b.n && i < a.n && word_lower(a.p[i]) == word_lower(b.p[i])) {
        i++;
    }
    return a.n == b.n && i == a.n;
}

bool catalog_find_function(struct bytes catalog, struct bytes name, struct library *ret)
{
    while (catalog_next(&catalog, ret)) {
        struct bytes rest = ret->functions, word;

        while ((word = next_word(&rest, " ")).n > 0) {
            if (is_same_name(word, name)) {
                return true;
            }
        }
    }
    return false;
}

bool library_push_function(lua_State *L, struct bytes name)
{
    const int n = (int)lua_objlen(L, -1);

    for (int i = 1; i <= n; i++) {
        lua_rawgeti(L, -1, i);
        lua_rawgeti(L, -1, FUNCTION_NAME);
        if (is_same_name(vm_string_argument(L, -1), name)) {
            lua_pop(L, 1);
            return true;
        }
        lua_pop(L, 2);
    }
    return false;
}

/* ---- redis.register_function ---- */

static void require(lua_State *L, bool is_met, const char *text)
{
    if (!is_met) {
        api_raise(L, text);
    }
}

/* Replaces the table on top with a number. */
static void read_flags(lua_State *L)
{
    unsigned flags = 0;

    require(
        L, lua_istable(L, -1),
        "flags argument to redis.register_function must be a table representing function flags");
    for (int i = 1; i <= (int)lua_objlen(L, -1); i++) {
        lua_rawgeti(L, -1, i);
        const unsigned flag = lua_isstring(L, -1) ? script_flag_of(vm_string_argument(L, -1)) : 0;

        require(L, flag != 0, "unknown flag given");
        flags |= flag;
        lua_pop(L, 1);
    }
    lua_pop(L, 1);
    lua_pushinteger(L, flags);
}

/* Checks a named argument, and returns its field. */
static int read_named(lua_State *L)
{
    require(L, lua_type(L, -2) == LUA_TSTRING,
            "named argument key given to redis.register_function is not a string");
    const struct bytes key = vm_string_argument(L, -2);

    if (word_is(key, "function_name")) {
        require(L, lua_isstring(L, -1),
                "function_name argument given to redis.register_function must be a string");
        return FUNCTION_NAME;
    }
    if (word_is(key, "description")) {
        require(L, lua_isstring(L, -1),
                "description argument given to redis.register_function must be a string");
        return FUNCTION_DESCRIPTION;
    }
    if (word_is(key, "callback")) {
        require(L, lua_isfunction(L, -1),
                "callback argument given to redis.register_function must be a function");
        return FUNCTION_CALLBACK;
    }
    require(L, word_is(key, "flags"), "unknown argument given to redis.register_function");
    read_flags(L);
    return FUNCTION_FLAGS;
}

/* Leaves the stack with the four fields. */
static void read_registration(lua_State *L)
{
    const int n = lua_gettop(L);

    require(L, n == 1 || n == 2, "wrong number of arguments to redis.register_function");
    lua_settop(L, FUNCTION_DESCRIPTION);
    if (n == 2) {
        require(L, lua_isstring(L, 1),
                "first argument to redis.register_function must be a string");
        require(L, lua_isfunction(L, 2),
                "second argument to redis.register_function must be a function");
        return;
    }
    require(L, lua_istable(L, 1),
            "calling redis.register_function with a single argument is only applicable to Lua "
            "table (representing named arguments).");
    lua_pushvalue(L, 1);
    for (lua_pushnil(L); lua_next(L, -2);) {
        lua_replace(L, read_named(L));
    }
    lua_pop(L, 1);
    require(L, lua_isstring(L, FUNCTION_NAME),
            "redis.register_function must get a function name argument");
    require(L, lua_isfunction(L, FUNCTION_CALLBACK),
            "redis.register_function must get a callback argument");
}

static int register_function(lua_State *L)
{
    struct bytes name;
    int n;

    require(L, run_of(L)->is_loading,
            "redis.register_function can only be called on FUNCTION LOAD command");
    read_registration(L);
    name = vm_string_argument(L, FUNCTION_NAME);
    require(L, is_library_name(name), BAD_LIBRARY_NAME);
    lua_getfield(L, LUA_REGISTRYINDEX, REGISTERED);
    n = (int)lua_objlen(L, -1);
    require(L, n < FUNCTIONS_MAX && name.n <= LIBRARY_NAME_MAX,
            "A library may have 1024 functions, and their names 256 characters");
    require(L, !library_push_function(L, name), "Function already exists in the library");
    lua_createtable(L, FUNCTION_DESCRIPTION, 0);
    for (int field = FUNCTION_NAME; field <= FUNCTION_DESCRIPTION; field++) {
        lua_pushvalue(L, field);
        lua_rawseti(L, -2, field);
    }
    lua_rawseti(L, -2, n + 1);
    return 0;
}

/* ---- loading ---- */

static void push_loading_globals(lua_State *L)
{
    lua_getfield(L, LUA_REGISTRYINDEX, LOADING_GLOBALS);
    if (!lua_isnil(L, -1)) {
        return;
    }
    lua_pop(L, 1);
    lua_newtable(L);
    lua_newtable(L);
    lua_pushcfunction(L, register_function);
    lua_setfield(L, -2, "register_function");
    api_open_for_loading(L);
    globals_make_strict(L);
    globals_make_view(L);
    lua_pushvalue(L, -1);
    lua_setfield(L, -3, "redis");
    lua_setfield(L, -2, "server");
    globals_make_strict(L);
    lua_pushvalue(L, -1);
    lua_setfield(L, LUA_REGISTRYINDEX, LOADING_GLOBALS);
}

static _Noreturn void fail_loading(lua_State *L)
{
    const bool is_table = lua_istable(L, -1);

    if (is_table) {
        lua_pushliteral(L, "err");
        lua_rawget(L, -2);
    }
    vm_raise(L, "Error registering functions: %s%s", is_table ? "" : "ERR ",
             lua_isstring(L, -1) ? lua_tostring(L, -1) : "unknown error");
}

/* Replaces the compiled library on top with its functions. It runs for every call, so that no call
 * finds what another has left in its local variables (LUA-2). */
static void run_library(lua_State *L)
{
    struct run *r = run_of(L);

    lua_newtable(L);
    lua_pushvalue(L, -1);
    lua_setfield(L, LUA_REGISTRYINDEX, REGISTERED);
    lua_insert(L, -2);
    push_loading_globals(L);
    globals_show(L);
    r->is_loading = true;
    r->load_began_us = r->used_us;
    if (lua_pcall(L, 0, 0, 0) != 0) {
        fail_loading(L);
    }
    r->is_loading = false;
    globals_push(L);
    globals_show(L);
}

static void compile(lua_State *L, struct bytes source, struct bytes *ret_name)
{
    if (!shebang_of_library(run_of(L)->call, &source, ret_name)) {
        run_abort(run_of(L), NULL);
    }
    if (vm_compile(L, source, "@user_function") != 0) {
        vm_raise(L, "Error compiling function: %s", lua_tostring(L, -1));
    }
}

void library_push_new(lua_State *L, struct bytes source, struct bytes *ret_name)
{
    compile(L, source, ret_name);
    run_library(L);
    if (lua_objlen(L, -1) == 0) {
        vm_raise(L, "No functions registered");
    }
}

static void push_registry_key(lua_State *L, const struct library *library)
{
    lua_pushliteral(L, SOURCE_PREFIX);
    vm_push(L, library->sha1);
    lua_concat(L, 2);
}

/* The source is read after the catalog, and may be a newer one. */
static void compile_stored(lua_State *L, const struct library *library)
{
    struct run *r = run_of(L);
    const struct bytes source = buffer_bytes(&library_open(L, library->name, 0)->value);
    char sha1[ENGINE_SHA1_TEXT];
    struct bytes name;

    r->call->session->engine->sha1(source, sha1);
    if (!bytes_equal(word_of(sha1), library->sha1)) {
        vm_raise(L, "The stored source of the library is damaged. Load it again with REPLACE");
    }
    compile(L, source, &name);
    push_registry_key(L, library);
    lua_pushvalue(L, -2);
    lua_rawset(L, LUA_REGISTRYINDEX);
}

void library_push_stored(lua_State *L, const struct library *library)
{
    push_registry_key(L, library);
    lua_rawget(L, LUA_REGISTRYINDEX);
    if (lua_isnil(L, -1)) {
        lua_pop(L, 1);
        compile_stored(L, library);
    }
    run_library(L);
}
