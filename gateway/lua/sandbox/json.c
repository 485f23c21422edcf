// SPDX-License-Identifier: Apache-2.0
/* The `cjson` library, with the interface of Lua CJSON 2.1.0: its settings, and encoding. */
#include "gateway/lua/sandbox/libraries.h"
#include "gateway/resp/number.h"
#include "gateway/resp/word.h"

#include <limits.h>
#include <math.h>

enum { DEPTH_DEFAULT = 1000, PRECISION_MAX = 14 };

void json_reset(struct json_settings *s)
{
    *s = (struct json_settings){.sparse_ratio = 2,
                                .sparse_safe = 10,
                                .encode_depth = DEPTH_DEFAULT,
                                .decode_depth = DEPTH_DEFAULT,
                                .precision = PRECISION_MAX,
                                .keeps_buffer = 1,
                                .decodes_invalid = 1};
}

/* ---- encoding ---- */

static void encode_string(struct vm *vm, struct bytes text)
{
    static const char escaped[] = "\"\\/\b\f\n\r\t", letters[] = "\"\\/bfnrt";
    static const uint8_t hex[] = "0123456789abcdef";
    size_t done = 0;

    vm_append_byte(vm, '"');
    for (size_t i = 0; i < text.n; i++) {
        const uint8_t c = text.p[i];

        if (c < ' ' || c == '"' || c == '\\' || c == '/' || c == 0x7f) {
            const char *known = memchr(escaped, c, sizeof(escaped) - 1);
            const uint8_t letter = known == NULL ? 'u' : (uint8_t)letters[known - escaped];
            const uint8_t escape[] = {'\\', letter, '0', '0', hex[c >> 4], hex[c & 15]};

            vm_append(vm, (struct bytes){text.p + done, i - done});
            vm_append(vm, (struct bytes){escape, known == NULL ? sizeof(escape) : 2});
            done = i + 1;
        }
    }
    vm_append(vm, (struct bytes){text.p + done, text.n - done});
    vm_append_byte(vm, '"');
}

static void encode_number(lua_State *L, struct vm *vm, double value)
{
    uint8_t room[NUMBER_DOUBLE_MAX];
    struct bytes text = word_of("null");

    if (!isfinite(value) && vm->json.encodes_invalid == 0) {
        vm_raise(L, "Cannot serialise number: must not be NaN or Inf");
    }
    if (isfinite(value) || vm->json.encodes_invalid != JSON_INVALID_AS_NULL) {
        text = number_with_digits(isnan(value) ? (double)NAN : value, vm->json.precision, room);
    }
    vm_append(vm, text);
}

/* 0: the table on top is to be an object. */
static int array_length(lua_State *L, struct vm *vm)
{
    const struct json_settings *s = &vm->json;
    int64_t last = 0, n = 0;

    vm_spend(vm, vm->largest); /* An emptied table takes as long to walk as a full one. */
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1), n++) {
        const double key = lua_type(L, -2) == LUA_TNUMBER ? lua_tonumber(L, -2) : 0;

        if (key < 1 || key > INT_MAX || (int)key != key) {
            lua_pop(L, 2);
            return 0;
        }
        last = (int)key > last ? (int)key : last;
    }
    if (s->sparse_ratio > 0 && last > n * s->sparse_ratio && last > s->sparse_safe) {
        if (!s->converts_sparse) {
            vm_raise(L, "Cannot serialise table: excessively sparse array");
        }
        return 0;
    }
    return (int)last;
}

static void encode(lua_State *L, struct vm *vm, int depth);

static void encode_key(lua_State *L, struct vm *vm)
{
    if (lua_type(L, -2) == LUA_TSTRING) {
        encode_string(vm, vm_string_argument(L, -2));
    } else if (lua_type(L, -2) == LUA_TNUMBER) {
        vm_append_byte(vm, '"');
        encode_number(L, vm, lua_tonumber(L, -2));
        vm_append_byte(vm, '"');
    } else {
        vm_raise(L, "Cannot serialise %s: table key must be a number or string",
                 luaL_typename(L, -2));
    }
    vm_append_byte(vm, ':');
}

static void encode_table(lua_State *L, struct vm *vm, int depth)
{
    int n;

    if (depth > vm->json.encode_depth || !lua_checkstack(L, 3)) {
        vm_raise(L, "Cannot serialise, excessive nesting (%d)", depth);
    }
    vm_descend(vm);
    n = array_length(L, vm);
    if (n > 0) {
        for (int i = 0; i < n; i++) {
            vm_append_byte(vm, i == 0 ? '[' : ',');
            lua_rawgeti(L, -1, i + 1);
            encode(L, vm, depth);
        }
        vm_append_byte(vm, ']');
        return;
    }
    vm_append_byte(vm, '{');
    for (lua_pushnil(L); lua_next(L, -2); n++) {
        vm_append(vm, word_of(n == 0 ? "" : ","));
        encode_key(L, vm);
        encode(L, vm, depth);
    }
    vm_append_byte(vm, '}');
}

/* Pops the value. */
static void encode(lua_State *L, struct vm *vm, int depth)
{
    switch (lua_type(L, -1)) {
    case LUA_TSTRING:
        encode_string(vm, vm_string_argument(L, -1));
        break;
    case LUA_TNUMBER:
        encode_number(L, vm, lua_tonumber(L, -1));
        break;
    case LUA_TBOOLEAN:
        vm_append(vm, word_of(lua_toboolean(L, -1) ? "true" : "false"));
        break;
    case LUA_TTABLE:
        encode_table(L, vm, depth + 1);
        break;
    case LUA_TNIL:
    case LUA_TLIGHTUSERDATA:
        vm_append(vm, word_of("null"));
        break;
    default:
        vm_raise(L, "Cannot serialise %s: type not supported", luaL_typename(L, -1));
    }
    lua_pop(L, 1);
}

static int json_encode(lua_State *L)
{
    struct vm *vm = vm_of(L);

    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    vm->text_n = 0;
    encode(L, vm, 0);
    vm_push_text(L, vm);
    return 1;
}

/* ---- settings: each function sets those that it is given, and returns all of its own ---- */

static struct json_settings *settings(lua_State *L, int arguments)
{
    luaL_argcheck(L, lua_gettop(L) <= arguments, arguments + 1, "found too many arguments");
    lua_settop(L, arguments);
    return &vm_of(L)->json;
}

static int set_integer(lua_State *L, int index, int *setting, int least, int most)
{
    const lua_Integer value = luaL_optinteger(L, index, *setting);

    if (value < least || value > most) {
        return luaL_argerror(L, index,
                             lua_pushfstring(L, "expected integer between %d and %d", least, most));
    }
    *setting = (int)value;
    lua_pushinteger(L, value);
    return 1;
}

static int set_switch(lua_State *L, int *setting, bool takes_null)
{
    const char *const names[] = {"off", "on", takes_null ? "null" : NULL, NULL};

    if (lua_isboolean(L, 1)) {
        *setting = lua_toboolean(L, 1);
    } else if (!lua_isnil(L, 1)) {
        *setting = luaL_checkoption(L, 1, NULL, names);
    }
    if (*setting == JSON_INVALID_AS_NULL) {
        lua_pushliteral(L, "null");
    } else {
        lua_pushboolean(L, *setting);
    }
    return 1;
}

static int encode_sparse_array(lua_State *L)
{
    struct json_settings *s = settings(L, 3);

    (void)set_switch(L, &s->converts_sparse, false);
    (void)set_integer(L, 2, &s->sparse_ratio, 0, INT_MAX);
    (void)set_integer(L, 3, &s->sparse_safe, 0, INT_MAX);
    return 3;
}

static int encode_max_depth(lua_State *L)
{
    return set_integer(L, 1, &settings(L, 1)->encode_depth, 1, INT_MAX);
}

static int decode_max_depth(lua_State *L)
{
    return set_integer(L, 1, &settings(L, 1)->decode_depth, 1, INT_MAX);
}

static int encode_number_precision(lua_State *L)
{
    return set_integer(L, 1, &settings(L, 1)->precision, 1, PRECISION_MAX);
}

static int encode_keep_buffer(lua_State *L)
{
    return set_switch(L, &settings(L, 1)->keeps_buffer, false);
}

static int encode_invalid_numbers(lua_State *L)
{
    return set_switch(L, &settings(L, 1)->encodes_invalid, true);
}

static int decode_invalid_numbers(lua_State *L)
{
    return set_switch(L, &settings(L, 1)->decodes_invalid, false);
}

/* The copy shares the settings. */
static int json_new(lua_State *L)
{
    lua_newtable(L);
    json_open(L);
    return 1;
}

void json_open(lua_State *L)
{
    static const luaL_Reg functions[] = {{"encode", json_encode},
                                         {"decode", json_decode},
                                         {"encode_sparse_array", encode_sparse_array},
                                         {"encode_max_depth", encode_max_depth},
                                         {"decode_max_depth", decode_max_depth},
                                         {"encode_number_precision", encode_number_precision},
                                         {"encode_keep_buffer", encode_keep_buffer},
                                         {"encode_invalid_numbers", encode_invalid_numbers},
                                         {"decode_invalid_numbers", decode_invalid_numbers},
                                         {"new", json_new},
                                         {0}};

    luaL_register(L, NULL, functions);
    lua_pushlightuserdata(L, NULL);
    lua_setfield(L, -2, "null");
    lua_pushliteral(L, "cjson");
    lua_setfield(L, -2, "_NAME");
    lua_pushliteral(L, "2.1.0");
    lua_setfield(L, -2, "_VERSION");
}
