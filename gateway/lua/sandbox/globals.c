// SPDX-License-Identifier: Apache-2.0
/*
 * LUA-2: the globals, and the read-only views through which scripts see them. Stock Lua has no
 * read-only tables. A view is an empty table whose protected metatable leads to the real one, and
 * the few functions that bypass metatables are replaced.
 */
#include "gateway/lua/sandbox/libraries.h"

#include <lua5.1/lualib.h>
#include <stdcountof.h>

/* Keys in the registry, and in the metatable of a view. */
#define REAL_GLOBALS "globals"
#define GLOBALS_VIEW "_G"
#define EMPTY_VIEW "empty"

static void push_mark(lua_State *L)
{
    lua_pushlightuserdata(L, vm_of(L)); /* Scripts cannot make this value. */
}

/* Pushes the real table if the value is a view. */
static bool push_real(lua_State *L, int index)
{
    if (!lua_getmetatable(L, index)) {
        return false;
    }
    push_mark(L);
    lua_rawget(L, -2);
    if (lua_isnil(L, -1)) {
        lua_pop(L, 2);
        return false;
    }
    lua_remove(L, -2);
    return true;
}

static int refuse_write(lua_State *L)
{
    vm_raise(L, "Attempt to modify a readonly table");
}

static int refuse_read(lua_State *L)
{
    vm_raise(L, "Script attempted to access nonexistent global variable '%s'",
             luaL_checkstring(L, 2));
}

void globals_check_writable(lua_State *L, int index)
{
    if (push_real(L, index)) {
        (void)refuse_write(L);
    }
}

void globals_make_strict(lua_State *L)
{
    lua_newtable(L);
    lua_pushcfunction(L, refuse_read);
    lua_setfield(L, -2, "__index");
    (void)lua_setmetatable(L, -2);
}

/* Pops a table, and makes the metatable below it lead there. */
static void point_at(lua_State *L)
{
    push_mark(L);
    lua_pushvalue(L, -2);
    lua_rawset(L, -4);
    lua_setfield(L, -2, "__index");
}

void globals_make_view(lua_State *L)
{
    lua_newtable(L);
    lua_newtable(L);
    lua_pushvalue(L, -3);
    point_at(L);
    lua_pushcfunction(L, refuse_write);
    lua_setfield(L, -2, "__newindex");
    lua_getfield(L, LUA_REGISTRYINDEX, EMPTY_VIEW);
    if (lua_isnil(L, -1)) { /* This is the empty view. */
        lua_pop(L, 1);
        lua_pushvalue(L, -2);
    }
    lua_setfield(L, -2, "__metatable");
    (void)lua_setmetatable(L, -2);
    lua_replace(L, -2);
}

void globals_push(lua_State *L)
{
    lua_getfield(L, LUA_REGISTRYINDEX, REAL_GLOBALS);
}

void globals_show(lua_State *L)
{
    lua_getfield(L, LUA_REGISTRYINDEX, GLOBALS_VIEW);
    (void)lua_getmetatable(L, -1);
    lua_pushvalue(L, -3);
    point_at(L);
    lua_pop(L, 3);
}

void globals_reset(lua_State *L)
{
    globals_push(L);
    lua_pushnil(L);
    lua_setfield(L, -2, "KEYS");
    lua_pushnil(L);
    lua_setfield(L, -2, "ARGV");
    globals_show(L);
    lua_getfield(L, LUA_REGISTRYINDEX, GLOBALS_VIEW);
    lua_replace(L, LUA_GLOBALSINDEX); /* setfenv(0, t) may have changed it */
}

/* ---- the functions that bypass metatables ---- */

static void see_through(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    if (push_real(L, 1)) {
        lua_replace(L, 1);
    }
}

static int base_next(lua_State *L)
{
    see_through(L);
    lua_settop(L, 2);
    if (lua_next(L, 1)) {
        return 2;
    }
    lua_pushnil(L);
    return 1;
}

static int base_pairs(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_pushvalue(L, 1);
    lua_pushnil(L);
    return 3;
}

static int base_rawget(lua_State *L)
{
    see_through(L);
    luaL_checkany(L, 2);
    lua_settop(L, 2);
    lua_rawget(L, 1);
    return 1;
}

static int write_unless_view(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    globals_check_writable(L, 1);
    return lua_tocfunction(L, lua_upvalueindex(1))(L);
}

static void wrap(lua_State *L, const char *upvalue, lua_CFunction wrapper, const char *name)
{
    lua_getglobal(L, upvalue);
    lua_pushcclosure(L, wrapper, 1);
    lua_setglobal(L, name);
}

/* ---- opening ---- */

static void open_base(lua_State *L)
{
    /* newproxy would allow finalizers, which run in later scripts and without the count hook. */
    static const char *const removed[] = {"dofile", "loadfile", "newproxy", "print"};

    for (size_t i = 0; i < countof(removed); i++) {
        lua_pushnil(L);
        lua_setglobal(L, removed[i]);
    }
    lua_register(L, "next", base_next);
    lua_register(L, "rawget", base_rawget);
    wrap(L, "next", base_pairs, "pairs");
    wrap(L, "rawset", write_unless_view, "rawset");
    wrap(L, "setmetatable", write_unless_view, "setmetatable");
    lua_pushvalue(L, LUA_GLOBALSINDEX);
    standard_open_base(L);
    lua_pop(L, 1);
}

static void open_library(lua_State *L, const char *name, void (*fill)(lua_State *L))
{
    lua_getglobal(L, name);
    if (lua_isnil(L, -1)) {
        lua_pop(L, 1);
        lua_newtable(L);
    }
    fill(L);
    globals_make_view(L);
    lua_setglobal(L, name);
}

static void protect_string_metatable(lua_State *L)
{
    lua_pushliteral(L, "");
    (void)lua_getmetatable(L, -1);
    lua_newtable(L);
    lua_getglobal(L, "string");
    lua_setfield(L, -2, "__index");
    globals_make_view(L);
    lua_setfield(L, -2, "__metatable");
    lua_pop(L, 2);
}

int globals_open(lua_State *L)
{
    static const lua_CFunction stock[] = {luaopen_base, luaopen_table, luaopen_string,
                                          luaopen_math};
    const struct vm *vm = vm_of(L);

    for (size_t i = 0; i < countof(stock); i++) {
        lua_pushcfunction(L, stock[i]);
        lua_call(L, 0, 0);
    }
    lua_newtable(L);
    globals_make_view(L);
    lua_setfield(L, LUA_REGISTRYINDEX, EMPTY_VIEW);
    open_base(L);
    open_library(L, "coroutine", standard_open_coroutine);
    open_library(L, "math", standard_open_math);
    open_library(L, "string", standard_open_string);
    open_library(L, "table", standard_open_table);
    open_library(L, "bit", bit_open);
    open_library(L, "cjson", json_open);
    open_library(L, "cmsgpack", msgpack_open);
    open_library(L, "struct", struct_open);
    protect_string_metatable(L);
    if (vm->extend != NULL) {
        lua_pushcfunction(L, vm->extend);
        lua_pushvalue(L, LUA_GLOBALSINDEX);
        lua_call(L, 1, 0);
    }
    lua_pushvalue(L, LUA_GLOBALSINDEX);
    lua_pushvalue(L, -1);
    lua_setfield(L, LUA_REGISTRYINDEX, REAL_GLOBALS);
    globals_make_strict(L);
    globals_make_view(L);
    lua_pushvalue(L, -1);
    lua_setglobal(L, "_G");
    lua_setfield(L, LUA_REGISTRYINDEX, GLOBALS_VIEW);
    return 0;
}
