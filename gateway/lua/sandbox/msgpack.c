// SPDX-License-Identifier: Apache-2.0
/* The `cmsgpack` library. Like Redis' own it knows no binary and no extension types. */
#include "gateway/lua/sandbox/libraries.h"

enum { NESTING_MAX = 16 }; /* Deeper tables are packed as nil. */

/* First bytes. The next larger form of a type is the next number. */
enum {
    FIXMAP = 0x80,
    FIXARRAY = 0x90,
    FIXSTR = 0xa0,
    NIL = 0xc0,
    BOOL_FALSE = 0xc2,
    BOOL_TRUE = 0xc3,
    FLOAT32 = 0xca,
    FLOAT64 = 0xcb,
    UINT8 = 0xcc,
    INT8 = 0xd0,
    INT64 = 0xd3,
    STR8 = 0xd9,
    ARRAY16 = 0xdc,
    MAP16 = 0xde,
    NEGATIVE_FIXINT = 0xe0,
};

/* ---- packing ---- */

static void put(struct vm *vm, unsigned first, uint64_t value, size_t n)
{
    uint8_t *to = vm_extend(vm, 1 + n);

    to[0] = (uint8_t)first;
    for (; n > 0; n--, value >>= 8) {
        to[n] = (uint8_t)value;
    }
}

/* Chooses the first form, from one of n bytes on, that holds `magnitude`. */
static void put_shortest(struct vm *vm, unsigned first, size_t n, uint64_t magnitude,
                         uint64_t value)
{
    for (; n < sizeof(value) && magnitude >> (8 * n) != 0; n *= 2) {
        first++;
    }
    put(vm, first, value, n);
}

static void put_head(struct vm *vm, unsigned fixed, size_t count)
{
    if (count < (fixed == FIXSTR ? 32U : 16U)) {
        put(vm, fixed | (unsigned)count, 0, 0);
    } else if (fixed == FIXSTR) {
        put_shortest(vm, STR8, 1, count, count);
    } else {
        put_shortest(vm, fixed == FIXMAP ? MAP16 : ARRAY16, 2, count, count);
    }
}

static void pack_number(struct vm *vm, double value)
{
    const int64_t integer = vm_truncate(value);
    const float single = (float)value;
    uint64_t bits = (uint64_t)integer;

    if ((double)integer == value) {
        if (integer >= -32 && integer < 128) {
            put(vm, (uint8_t)bits, 0, 0);
        } else {
            put_shortest(vm, integer < 0 ? INT8 : UINT8, 1, integer < 0 ? ~bits << 1 : bits, bits);
        }
    } else if ((double)single == value) {
        uint32_t word;

        memcpy(&word, &single, sizeof(word));
        put(vm, FLOAT32, word, sizeof(word));
    } else {
        memcpy(&bits, &value, sizeof(bits));
        put(vm, FLOAT64, bits, sizeof(bits));
    }
}

static void pack(lua_State *L, struct vm *vm, int depth);

static void pack_table(lua_State *L, struct vm *vm, int depth)
{
    bool is_array = true;
    double last = 0;
    int n = 0;

    luaL_checkstack(L, 3, "too many arguments");
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1), n++) {
        const double key = lua_type(L, -2) == LUA_TNUMBER ? lua_tonumber(L, -2) : 0;

        vm_spend(vm, VM_CALL_COST);
        is_array = is_array && key >= 1 && (double)vm_truncate(key) == key;
        last = key > last ? key : last;
    }
    is_array = is_array && last == n;
    put_head(vm, is_array ? FIXARRAY : FIXMAP, (size_t)n);
    if (is_array) {
        for (int i = 1; i <= n; i++) {
            lua_rawgeti(L, -1, i);
            pack(L, vm, depth);
        }
        return;
    }
    for (lua_pushnil(L); lua_next(L, -2);) {
        lua_pushvalue(L, -2);
        pack(L, vm, depth);
        pack(L, vm, depth);
    }
}

/* Pops the value. */
static void pack(lua_State *L, struct vm *vm, int depth)
{
    const int type = lua_type(L, -1);

    if (type == LUA_TSTRING) {
        put_head(vm, FIXSTR, lua_objlen(L, -1));
        vm_append(vm, vm_string_argument(L, -1));
    } else if (type == LUA_TNUMBER) {
        pack_number(vm, lua_tonumber(L, -1));
    } else if (type == LUA_TBOOLEAN) {
        put(vm, lua_toboolean(L, -1) ? BOOL_TRUE : BOOL_FALSE, 0, 0);
    } else if (type == LUA_TTABLE && depth < NESTING_MAX) {
        vm_spend(vm, vm->largest); /* An emptied table takes as long to walk as a full one. */
        pack_table(L, vm, depth + 1);
    } else {
        put(vm, NIL, 0, 0);
    }
    lua_pop(L, 1);
}

static int msgpack_pack(lua_State *L)
{
    struct vm *vm = vm_of(L);
    const int n = lua_gettop(L);

    luaL_argcheck(L, n > 0, 0, "MessagePack pack needs input.");
    vm->text_n = 0;
    for (int i = 1; i <= n; i++) {
        lua_pushvalue(L, i);
        pack(L, vm, 0);
    }
    vm_push_text(L, vm);
    return 1;
}

/* ---- unpacking ---- */

static struct bytes take(lua_State *L, struct bytes *rest, size_t n)
{
    const struct bytes taken = {rest->p, n};

    if (n > rest->n) {
        vm_raise(L, "Missing bytes in input.");
    }
    *rest = (struct bytes){rest->p + n, rest->n - n};
    return taken;
}

static uint64_t take_integer(lua_State *L, struct bytes *rest, size_t n)
{
    const struct bytes digits = take(L, rest, n);
    uint64_t value = 0;

    for (size_t i = 0; i < n; i++) {
        value = value << 8 | digits.p[i];
    }
    return value;
}

static double take_number(lua_State *L, struct bytes *rest, unsigned first)
{
    const size_t n = (size_t)1 << (first & 3);
    uint64_t bits = take_integer(L, rest, n);

    if (first == FLOAT32) {
        const uint32_t word = (uint32_t)bits;
        float single;

        memcpy(&single, &word, sizeof(single));
        return (double)single;
    }
    if (first == FLOAT64) {
        double value;

        memcpy(&value, &bits, sizeof(value));
        return value;
    }
    if (first >= INT8) {
        static const uint64_t signs[] = {0x80, 0x8000, 0x80000000, 0};

        bits = (bits ^ signs[first & 3]) - signs[first & 3];
    }
    return (double)(int64_t)bits; /* also for the largest unsigned numbers, as in Redis */
}

static void unpack(lua_State *L, struct bytes *rest);

static void unpack_table(lua_State *L, struct bytes *rest, bool is_map, uint64_t n)
{
    lua_newtable(L);
    for (uint64_t i = 1; i <= n; i++) {
        if (is_map) {
            unpack(L, rest);
        } else {
            lua_pushnumber(L, (double)i);
        }
        unpack(L, rest);
        lua_rawset(L, -3);
    }
}

static void unpack(lua_State *L, struct bytes *rest)
{
    const unsigned first = (unsigned)take_integer(L, rest, 1);

    vm_descend(vm_of(L));
    luaL_checkstack(L, 3,
                    "too many return values at once; use unpack_one or unpack_limit instead.");
    if (first < FIXMAP || first >= NEGATIVE_FIXINT) {
        lua_pushinteger(L, first < FIXMAP ? (int)first : (int)first - 256);
    } else if (first < FIXSTR) {
        unpack_table(L, rest, first < FIXARRAY, first & 15);
    } else if (first < NIL) {
        vm_push(L, take(L, rest, first & 31));
    } else if (first == NIL) {
        lua_pushnil(L);
    } else if (first == BOOL_FALSE || first == BOOL_TRUE) {
        lua_pushboolean(L, first == BOOL_TRUE);
    } else if (first >= FLOAT32 && first <= INT64) {
        lua_pushnumber(L, take_number(L, rest, first));
    } else if (first >= ARRAY16) {
        unpack_table(L, rest, first >= MAP16, take_integer(L, rest, (size_t)2 << (first & 1)));
    } else if (first >= STR8) {
        vm_push(L, take(L, rest, take_integer(L, rest, (size_t)1 << (first - STR8))));
    } else {
        vm_raise(L, "Bad data format in input.");
    }
}

/* Unless both numbers are 0, the first result is the next offset, or -1 at the end. */
static int unpack_some(lua_State *L, lua_Integer limit, lua_Integer offset)
{
    const struct bytes all = vm_string_argument(L, 1);
    const bool takes_all = limit == 0 && offset == 0;
    struct bytes rest = all;

    if (offset < 0 || limit < 0) {
        vm_raise(L, "Invalid request to unpack with offset of %d and limit of %d.", (int)offset,
                 (int)limit);
    }
    if ((size_t)offset > all.n) {
        vm_raise(L, "Start offset %d greater than input length %d.", (int)offset, (int)all.n);
    }
    lua_settop(L, 1);
    (void)take(L, &rest, (size_t)offset);
    for (lua_Integer i = 0; rest.n > 0 && (takes_all || i < limit); i++) {
        unpack(L, &rest);
    }
    if (!takes_all) {
        lua_pushinteger(L, rest.n == 0 ? -1 : rest.p - all.p);
        lua_insert(L, 2);
    }
    return lua_gettop(L) - 1;
}

static int msgpack_unpack(lua_State *L)
{
    return unpack_some(L, 0, 0);
}

static int msgpack_unpack_one(lua_State *L)
{
    return unpack_some(L, 1, luaL_optinteger(L, 2, 0));
}

static int msgpack_unpack_limit(lua_State *L)
{
    return unpack_some(L, luaL_checkinteger(L, 2), luaL_optinteger(L, 3, 0));
}

void msgpack_open(lua_State *L)
{
    static const luaL_Reg functions[] = {{"pack", msgpack_pack},
                                         {"unpack", msgpack_unpack},
                                         {"unpack_one", msgpack_unpack_one},
                                         {"unpack_limit", msgpack_unpack_limit},
                                         {0}};

    luaL_register(L, NULL, functions);
}
