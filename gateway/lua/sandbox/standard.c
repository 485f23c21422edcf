// SPDX-License-Identifier: Apache-2.0
/* Replacements for the functions of Lua's own libraries that know no bound, keep state beyond a
 * run, or differ in Redis. LUA-2, LUA-3 */
#include "gateway/lua/sandbox/libraries.h"

#include <limits.h>

static void wrap(lua_State *L, const char *name, lua_CFunction wrapper)
{
    lua_getfield(L, -1, name);
    lua_pushcclosure(L, wrapper, 1);
    lua_setfield(L, -2, name);
}

static int call_wrapped(lua_State *L)
{
    return lua_tocfunction(L, lua_upvalueindex(1))(L);
}

/* For functions that convert any number of strings, which may all be the same long one. */
static int limit_arguments(lua_State *L)
{
    size_t n = 0;

    for (int i = lua_gettop(L); i > 0; i--) {
        n += lua_type(L, i) == LUA_TSTRING ? lua_objlen(L, i) : 0;
    }
    if (n > VM_MEMORY_MAX) {
        vm_abort(vm_of(L), VM_NO_MEMORY);
    }
    vm_spend(vm_of(L), n);
    return call_wrapped(L);
}

/* ---- base ---- */

static int compile(lua_State *L, struct bytes source, const char *name)
{
    if (vm_compile(L, source, name) == 0) {
        return 1;
    }
    lua_pushnil(L);
    lua_insert(L, -2);
    return 2;
}

static int base_loadstring(lua_State *L)
{
    const struct bytes source = vm_string_argument(L, 1);

    return compile(L, source, luaL_optstring(L, 2, (const char *)source.p));
}

static int base_load(lua_State *L)
{
    const char *name = luaL_optstring(L, 2, "=(load)");
    luaL_Buffer source;

    luaL_checktype(L, 1, LUA_TFUNCTION);
    luaL_buffinit(L, &source);
    for (;;) {
        vm_descend(vm_of(L));
        lua_pushvalue(L, 1);
        lua_call(L, 0, 1);
        if (!lua_isnil(L, -1) && !lua_isstring(L, -1)) {
            vm_raise(L, "reader function must return a string");
        }
        if (lua_objlen(L, -1) == 0) {
            break;
        }
        luaL_addvalue(&source);
    }
    lua_pop(L, 1);
    luaL_pushresult(&source);
    return compile(L, vm_string_argument(L, -1), name);
}

/* As in Redis, the caller gets the text of an error that is a table. */
static int base_pcall(lua_State *L)
{
    int status;

    luaL_checkany(L, 1);
    vm_descend(vm_of(L));
    status = lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0);
    luaL_checkstack(L, 2, "too many results");
    if (status != 0 && lua_istable(L, 1)) {
        lua_getfield(L, 1, "err");
        lua_remove(L, lua_isstring(L, 2) ? 1 : 2);
    }
    lua_pushboolean(L, status == 0);
    lua_insert(L, 1);
    return lua_gettop(L);
}

/* That of 5.1.5 overflows when it counts the results. */
static int base_unpack(lua_State *L)
{
    int64_t first, last;

    luaL_checktype(L, 1, LUA_TTABLE);
    first = luaL_optint(L, 2, 1);
    last = lua_isnoneornil(L, 3) ? (int)lua_objlen(L, 1) : luaL_checkint(L, 3);
    if (first > last) {
        return 0;
    }
    if (last - first >= LUAI_MAXCSTACK || !lua_checkstack(L, (int)(last - first + 1))) {
        vm_raise(L, "too many results to unpack");
    }
    vm_spend(vm_of(L), (size_t)(last - first));
    for (int64_t i = first; i <= last; i++) {
        lua_rawgeti(L, 1, (int)i);
    }
    return (int)(last - first + 1);
}

/* The collector's settings would outlast the run, so scripts cannot change them. */
static int base_collectgarbage(lua_State *L)
{
    static const char *const options[] = {"collect", "count",    "step",       "stop",
                                          "restart", "setpause", "setstepmul", NULL};

    if (luaL_checkoption(L, 1, "collect", options) > 2) {
        lua_pushinteger(L, 0);
        return 1;
    }
    vm_poll(vm_of(L));
    return call_wrapped(L);
}

void standard_open_base(lua_State *L)
{
    static const luaL_Reg functions[] = {{"load", base_load},
                                         {"loadstring", base_loadstring},
                                         {"pcall", base_pcall},
                                         {"unpack", base_unpack},
                                         {0}};

    luaL_register(L, NULL, functions);
    wrap(L, "collectgarbage", base_collectgarbage);
}

/* ---- coroutine: each has a count hook of its own ---- */

/* NULL: it can be resumed. */
static const char *obstacle_of(const lua_State *L, lua_State *co)
{
    lua_Debug frame;

    if (co == L) {
        return "running";
    }
    if (lua_status(co) != 0) {
        return lua_status(co) == LUA_YIELD ? NULL : "dead";
    }
    if (lua_getstack(co, 0, &frame)) {
        return "normal";
    }
    return lua_gettop(co) == 0 ? "dead" : NULL;
}

/* Returns the number of results, or -1 with the error on the stack. */
static int resume(lua_State *L, lua_State *co, int n)
{
    struct vm *vm = vm_of(L);
    const char *obstacle = obstacle_of(L, co);
    int status;

    if (obstacle != NULL) {
        (void)lua_pushfstring(L, "cannot resume %s coroutine", obstacle);
        return -1;
    }
    if (!lua_checkstack(co, n)) {
        vm_raise(L, "too many arguments to resume");
    }
    vm_descend(vm);
    lua_xmove(L, co, n);
    lua_setlevel(L, co);
    vm_switch(vm, co);
    status = lua_resume(co, n);
    vm_switch(vm, L);
    vm_poll(vm); /* Switching has restarted the count. */
    if (status != 0 && status != LUA_YIELD) {
        lua_xmove(co, L, 1);
        return -1;
    }
    n = lua_gettop(co);
    if (!lua_checkstack(L, n + 1)) {
        vm_raise(L, "too many results to resume");
    }
    lua_xmove(co, L, n);
    return n;
}

static int coroutine_resume(lua_State *L)
{
    lua_State *co = lua_tothread(L, 1);
    int n;

    luaL_argcheck(L, co != NULL, 1, "coroutine expected");
    n = resume(L, co, lua_gettop(L) - 1);
    lua_pushboolean(L, n >= 0);
    lua_replace(L, 1);
    return lua_gettop(L);
}

static int resume_wrapped(lua_State *L)
{
    const int n = resume(L, lua_tothread(L, lua_upvalueindex(1)), lua_gettop(L));

    if (n < 0 && lua_isstring(L, -1)) {
        luaL_where(L, 1);
        lua_insert(L, -2);
        lua_concat(L, 2);
    }
    return n < 0 ? lua_error(L) : n;
}

static int coroutine_wrap(lua_State *L)
{
    (void)call_wrapped(L);
    lua_pushcclosure(L, resume_wrapped, 1);
    return 1;
}

void standard_open_coroutine(lua_State *L)
{
    lua_pushcfunction(L, coroutine_resume);
    lua_setfield(L, -2, "resume");
    lua_getfield(L, -1, "create");
    lua_pushcclosure(L, coroutine_wrap, 1);
    lua_setfield(L, -2, "wrap");
}

/* ---- math: the generator is POSIX's lrand48, so that a seed gives Redis' numbers ---- */

static int math_randomseed(lua_State *L)
{
    vm_of(L)->random = (uint64_t)(uint32_t)luaL_checkinteger(L, 1) << 16 | 0x330e;
    return 0;
}

static int math_random(lua_State *L)
{
    struct vm *vm = vm_of(L);
    const int n = lua_gettop(L);
    double fraction, low, high;

    vm->random = (vm->random * 0x5deece66d + 0xb) & ((UINT64_C(1) << 48) - 1);
    fraction = (double)((vm->random >> 17) % INT32_MAX) / INT32_MAX;
    if (n == 0) {
        lua_pushnumber(L, fraction);
        return 1;
    }
    if (n > 2) {
        vm_raise(L, "wrong number of arguments");
    }
    low = n == 2 ? luaL_checkint(L, 1) : 1;
    high = luaL_checkint(L, n);
    luaL_argcheck(L, low <= high, n, "interval is empty");
    lua_pushnumber(L, (double)vm_truncate(fraction * (high - low + 1)) + low);
    return 1;
}

void standard_open_math(lua_State *L)
{
    static const luaL_Reg functions[] = {
        {"random", math_random}, {"randomseed", math_randomseed}, {0}};

    luaL_register(L, NULL, functions);
    wrap(L, "max", limit_arguments);
    wrap(L, "min", limit_arguments);
}

/* ---- string ---- */

static int string_rep(lua_State *L)
{
    struct vm *vm = vm_of(L);
    const struct bytes piece = vm_string_argument(L, 1);
    const lua_Integer times = luaL_checkinteger(L, 2);

    vm->text_n = 0;
    if (piece.n > 0 && times > 0) {
        const size_t n = times > VM_MEMORY_MAX ? SIZE_MAX : piece.n * (size_t)times;
        uint8_t *to = vm_extend(vm, n);

        memcpy(to, piece.p, piece.n);
        for (size_t done = piece.n; done < n; done *= 2) {
            memcpy(to + done, to, done < n - done ? done : n - done);
        }
    }
    vm_push_text(L, vm);
    return 1;
}

void standard_open_string(lua_State *L)
{
    lua_pushcfunction(L, string_rep);
    lua_setfield(L, -2, "rep");
    wrap(L, "char", limit_arguments);
    wrap(L, "format", limit_arguments);
    pattern_open(L);
}

/* ---- table: a few well-placed keys give a table a length of a billion ---- */

static int length_argument(lua_State *L)
{
    size_t n;

    luaL_checktype(L, 1, LUA_TTABLE);
    n = lua_objlen(L, 1);
    luaL_argcheck(L, n < INT_MAX / 2, 1, "array too big");
    return (int)n;
}

static void move_element(lua_State *L, int from, int to)
{
    vm_spend(vm_of(L), VM_CALL_COST);
    lua_rawgeti(L, 1, from);
    lua_rawseti(L, 1, to);
}

static int table_insert(lua_State *L)
{
    const int end = length_argument(L) + 1, n = lua_gettop(L);
    const int place = n == 3 ? luaL_checkint(L, 2) : end;

    if (n != 2 && n != 3) {
        vm_raise(L, "wrong number of arguments to 'insert'");
    }
    globals_check_writable(L, 1);
    for (int i = end; i > place; i--) {
        move_element(L, i - 1, i);
    }
    lua_rawseti(L, 1, place);
    return 0;
}

static int table_remove(lua_State *L)
{
    const int last = length_argument(L), place = luaL_optint(L, 2, last);

    if (place < 1 || place > last) {
        return 0;
    }
    lua_rawgeti(L, 1, place);
    for (int i = place; i < last; i++) {
        move_element(L, i + 1, i);
    }
    lua_pushnil(L);
    lua_rawseti(L, 1, last);
    return 1;
}

/* Calls the function that is the upvalue, or compares without one. */
static int call_after_spending(lua_State *L)
{
    size_t n = 0;

    for (int i = 1; i <= 2; i++) {
        n += lua_type(L, i) == LUA_TSTRING ? lua_objlen(L, i) : 0;
    }
    vm_spend(vm_of(L), n + VM_CALL_COST);
    if (lua_isnil(L, lua_upvalueindex(1))) {
        lua_pushboolean(L, lua_lessthan(L, 1, 2));
    } else {
        lua_pushvalue(L, lua_upvalueindex(1));
        lua_insert(L, 1);
        lua_call(L, 2, 1);
    }
    return 1;
}

/* The count hook sees a callback only if it is written in Lua. */
static int bound_callback(lua_State *L)
{
    (void)length_argument(L);
    lua_settop(L, 2);
    if (lua_isnil(L, 2) || lua_iscfunction(L, 2)) {
        lua_pushcclosure(L, call_after_spending, 1);
    }
    return call_wrapped(L);
}

void standard_open_table(lua_State *L)
{
    static const luaL_Reg functions[] = {{"insert", table_insert}, {"remove", table_remove}, {0}};

    luaL_register(L, NULL, functions);
    wrap(L, "foreach", bound_callback);
    wrap(L, "foreachi", bound_callback);
    wrap(L, "sort", bound_callback);
}
