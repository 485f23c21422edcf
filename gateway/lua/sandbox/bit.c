// SPDX-License-Identifier: Apache-2.0
/* The `bit` library, with the interface of LuaBitOp. */
#include "gateway/lua/sandbox/libraries.h"

enum operation { TOBIT, BNOT, BSWAP, BAND, BOR, BXOR, LSHIFT, RSHIFT, ARSHIFT, ROL, ROR };

/* Adding 2^52 + 2^51 leaves the rounded value modulo 2^32 in the low bits. */
static uint32_t bits_argument(lua_State *L, int index)
{
    const double shifted = vm_number_argument(L, index) + 0x1.8p52;
    uint64_t bits;

    memcpy(&bits, &shifted, sizeof(bits));
    return (uint32_t)bits;
}

static uint32_t apply(enum operation operation, uint32_t a, uint32_t b)
{
    const uint32_t by = b & 31, back = (32 - by) & 31;

    switch (operation) {
    case TOBIT:
        break;
    case BNOT:
        return ~a;
    case BSWAP:
        return __builtin_bswap32(a);
    case BAND:
        return a & b;
    case BOR:
        return a | b;
    case BXOR:
        return a ^ b;
    case LSHIFT:
        return a << by;
    case RSHIFT:
        return a >> by;
    case ARSHIFT:
        return a >> 31 == 0 ? a >> by : ~(~a >> by);
    case ROL:
        return a << by | a >> back;
    case ROR:
        return a >> by | a << back;
    }
    return a;
}

static int operate(lua_State *L)
{
    const enum operation operation = (enum operation)lua_tointeger(L, lua_upvalueindex(1));
    uint32_t value = bits_argument(L, 1);

    if (operation < BAND || operation > BXOR) {
        value = apply(operation, value, operation < BAND ? 0 : bits_argument(L, 2));
    } else {
        for (int i = lua_gettop(L); i > 1; i--) {
            value = apply(operation, value, bits_argument(L, i));
        }
    }
    lua_pushnumber(L, (int32_t)value);
    return 1;
}

static int bit_tohex(lua_State *L)
{
    uint32_t value = bits_argument(L, 1);
    const int64_t wanted = lua_isnone(L, 2) ? 8 : (int32_t)bits_argument(L, 2);
    const char *digits = wanted < 0 ? "0123456789ABCDEF" : "0123456789abcdef";
    size_t n = (size_t)(wanted < 0 ? -wanted : wanted);
    char text[8];

    n = n < sizeof(text) ? n : sizeof(text);
    for (size_t i = n; i > 0; i--, value >>= 4) {
        text[i - 1] = digits[value & 15];
    }
    lua_pushlstring(L, text, n);
    return 1;
}

void bit_open(lua_State *L)
{
    static const char *const names[] = {"tobit",  "bnot",   "bswap",   "band", "bor", "bxor",
                                        "lshift", "rshift", "arshift", "rol",  "ror"};

    for (int operation = TOBIT; operation <= ROR; operation++) {
        lua_pushinteger(L, operation);
        lua_pushcclosure(L, operate, 1);
        lua_setfield(L, -2, names[operation]);
    }
    lua_pushcfunction(L, bit_tohex);
    lua_setfield(L, -2, "tohex");
}
