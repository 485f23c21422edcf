// SPDX-License-Identifier: Apache-2.0
/* Between replies and the values of Lua, by Redis' rules. */
#include "gateway/lua/run.h"
#include "gateway/resp/number.h"

#include <math.h>

enum { CRLF = 2, FORMAT_LEN = 3, DEPTH_MAX = 500 };

/* ---- from the reply of a nested command, which is well-formed ---- */

/* Replaces the value on top with a table that has it as its only field. */
static void wrap_as(lua_State *L, const char *field)
{
    lua_createtable(L, 0, 1);
    lua_insert(L, -2);
    lua_setfield(L, -2, field);
}

void convert_error(lua_State *L, struct bytes text)
{
    while (text.n > 0 && (text.p[text.n - 1] == '\r' || text.p[text.n - 1] == '\n')) {
        text.n--;
    }
    lua_pushstring(L, memchr(text.p, ' ', text.n) == NULL ? "ERR " : "");
    vm_push(L, text);
    lua_concat(L, 2);
    wrap_as(L, "err");
}

static struct bytes push_aggregate(lua_State *L, uint8_t type, int n, struct bytes rest)
{
    const bool is_array = type != '%' && type != '~';

    lua_createtable(L, is_array ? n : 0, is_array ? 0 : n);
    for (int i = 1; i <= n; i++) {
        rest = convert_from_reply(L, rest);
        if (is_array) {
            lua_rawseti(L, -2, i);
            continue;
        }
        if (type == '%') {
            rest = convert_from_reply(L, rest);
        } else {
            lua_pushboolean(L, true);
        }
        lua_rawset(L, -3);
    }
    if (!is_array) {
        wrap_as(L, type == '%' ? "map" : "set");
    }
    return rest;
}

static struct bytes push_string(lua_State *L, uint8_t type, size_t n, struct bytes rest)
{
    CHECK(n + CRLF <= rest.n);
    vm_spend(vm_of(L), n);
    if (type == '=') {
        vm_push(L, (struct bytes){rest.p + FORMAT_LEN + 1, n - FORMAT_LEN - 1});
        wrap_as(L, "string");
        vm_push(L, (struct bytes){rest.p, FORMAT_LEN});
        lua_setfield(L, -2, "format");
        wrap_as(L, "verbatim_string");
    } else {
        vm_push(L, (struct bytes){rest.p, n});
    }
    return (struct bytes){rest.p + n + CRLF, rest.n - n - CRLF};
}

struct bytes convert_from_reply(lua_State *L, struct bytes reply)
{
    const uint8_t *end = reply.n == 0 ? NULL : memchr(reply.p, '\r', reply.n);

    CHECK(end != NULL);
    const uint8_t type = reply.p[0];
    const struct bytes line = {reply.p + 1, (size_t)(end - reply.p) - 1};
    const struct bytes rest = {end + CRLF, reply.n - line.n - 1 - CRLF};
    double real = (double)NAN;
    int64_t n = 0;

    vm_descend(vm_of(L));
    luaL_checkstack(L, 4, "the reply is nested too deeply");
    if (type == '+' || type == '(') {
        vm_push(L, line);
        wrap_as(L, type == '+' ? "ok" : "big_number");
    } else if (type == '-') {
        convert_error(L, line);
    } else if (type == '_') {
        lua_pushnil(L);
    } else if (type == '#') {
        lua_pushboolean(L, line.p[0] == 't');
    } else if (type == ',') {
        (void)number_to_double_leniently(line, &real);
        lua_pushnumber(L, real);
        wrap_as(L, "double");
    } else if (!word_to_integer(line, &n) || type == ':') {
        lua_pushnumber(L, (double)n);
    } else if (n < 0) {
        lua_pushboolean(L, false);
    } else {
        return type == '$' || type == '=' ? push_string(L, type, (size_t)n, rest)
                                          : push_aggregate(L, type, (int)n, rest);
    }
    return rest;
}

/* ---- to a reply; no metamethod runs ---- */

static void convert(lua_State *L, struct reply *reply, int depth);

/* Pushes a field of the table on top if it has that type. */
static bool push_field(lua_State *L, int table, const char *name, int type)
{
    lua_pushstring(L, name);
    lua_rawget(L, table);
    if (lua_type(L, -1) != type) {
        lua_pop(L, 1);
        return false;
    }
    return true;
}

static void convert_members(lua_State *L, struct reply *reply, bool is_map, int depth)
{
    struct vm *vm = vm_of(L);
    size_t n = 0;

    vm_spend(vm, vm->largest);
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) {
        n++;
    }
    (is_map ? reply_map : reply_set)(reply, n);
    for (lua_pushnil(L); lua_next(L, -2);) {
        lua_pushvalue(L, -2);
        convert(L, reply, depth);
        if (is_map) {
            convert(L, reply, depth);
        } else {
            lua_pop(L, 1);
        }
    }
}

static void convert_array(lua_State *L, struct reply *reply, int table, int depth)
{
    int n = 0;

    for (lua_rawgeti(L, table, 1); !lua_isnil(L, -1); lua_rawgeti(L, table, ++n + 1)) {
        lua_pop(L, 1);
    }
    reply_array(reply, (size_t)n);
    for (int i = 1; i <= n; i++) {
        lua_rawgeti(L, table, i);
        convert(L, reply, depth);
    }
}

static struct bytes without_line_breaks(struct vm *vm, struct bytes text)
{
    vm->text_n = 0;
    for (size_t i = 0; i < text.n; i++) {
        vm_append_byte(vm, text.p[i] == '\r' || text.p[i] == '\n' ? ' ' : text.p[i]);
    }
    return (struct bytes){vm->text.p, text.n};
}

static void convert_table(lua_State *L, struct reply *reply, int depth)
{
    const int t = lua_gettop(L);

    if (push_field(L, t, "err", LUA_TSTRING)) {
        reply_error_text(reply, word_of(lua_tostring(L, -1)));
    } else if (push_field(L, t, "ok", LUA_TSTRING)) {
        reply_status_text(reply, word_of(lua_tostring(L, -1)));
    } else if (push_field(L, t, "double", LUA_TNUMBER)) {
        reply_double(reply, lua_tonumber(L, -1));
    } else if (push_field(L, t, "big_number", LUA_TSTRING)) {
        reply_big_number(reply, without_line_breaks(vm_of(L), vm_string_argument(L, -1)));
    } else if (push_field(L, t, "verbatim_string", LUA_TTABLE) &&
               push_field(L, t + 1, "format", LUA_TSTRING) &&
               push_field(L, t + 1, "string", LUA_TSTRING)) {
        reply_verbatim_as(reply, lua_tostring(L, -2), vm_string_argument(L, -1));
    } else if (push_field(L, t, "map", LUA_TTABLE)) {
        convert_members(L, reply, true, depth);
    } else if (push_field(L, t, "set", LUA_TTABLE)) {
        convert_members(L, reply, false, depth);
    } else {
        convert_array(L, reply, t, depth);
    }
    lua_settop(L, t);
}

static void convert(lua_State *L, struct reply *reply, int depth)
{
    struct run *r = run_of(L);
    const int type = lua_type(L, -1);
    const size_t n = type == LUA_TSTRING ? lua_objlen(L, -1) : 0;
    const size_t before = buffer_length(&reply->buffer);

    vm_descend(r->vm);
    run_check_batch(r);
    if (before + n > STEP_BYTES_MAX) {
        run_abort(r, "ERR The script's reply is longer than 96 MiB; nothing was written");
    }
    if (depth == DEPTH_MAX || !lua_checkstack(L, 8)) {
        reply_error(reply, "ERR reached lua stack limit");
    } else if (type == LUA_TSTRING) {
        reply_bulk(reply, vm_string_argument(L, -1));
    } else if (type == LUA_TNUMBER) {
        reply_integer(reply, vm_truncate(lua_tonumber(L, -1)));
    } else if (type == LUA_TTABLE) {
        convert_table(L, reply, depth + 1);
    } else if (type == LUA_TBOOLEAN && r->resp3) {
        reply_bool(reply, lua_toboolean(L, -1));
    } else if (type == LUA_TBOOLEAN && lua_toboolean(L, -1)) {
        reply_integer(reply, 1);
    } else {
        reply_null(reply);
    }
    vm_spend(r->vm, buffer_length(&reply->buffer) - before);
    lua_pop(L, 1);
}

void convert_to_reply(lua_State *L, struct reply *reply)
{
    convert(L, reply, 0);
}
