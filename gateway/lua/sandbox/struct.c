// SPDX-License-Identifier: Apache-2.0
/* The `struct` library: binary records, with the formats that Redis documents. */
#include "gateway/lua/sandbox/libraries.h"

#include <limits.h>

enum { INTEGER_MAX = 32, ALIGNMENT_DEFAULT = 8 };

struct format {
    lua_State *L;
    const char *rest;
    bool is_big_endian;
    size_t alignment;
    /* The present field. */
    char type;
    size_t size, padding;
};

static struct format format_argument(lua_State *L)
{
    return (struct format){.L = L, .rest = luaL_checkstring(L, 1), .alignment = 1};
}

static size_t read_count(struct format *f, size_t otherwise)
{
    const char *first = f->rest;
    size_t n = 0;

    for (; *f->rest >= '0' && *f->rest <= '9'; f->rest++) {
        n = 10 * n + (size_t)(*f->rest - '0');
        if (n > INT_MAX) {
            vm_raise(f->L, "integral size overflow");
        }
    }
    return f->rest == first ? otherwise : n;
}

/* False: the letter is a setting, and no field. */
static bool read_letter(struct format *f)
{
    f->type = *f->rest++;
    switch (f->type) {
    case 's':
        f->size = 0;
        return true;
    case 'b':
    case 'B':
    case 'x':
        f->size = 1;
        return true;
    case 'h':
    case 'H':
        f->size = 2;
        return true;
    case 'f':
        f->size = 4;
        return true;
    case 'l':
    case 'L':
    case 'T':
    case 'd':
        f->size = 8;
        return true;
    case 'c':
        f->size = read_count(f, 1);
        return true;
    case 'i':
    case 'I':
        f->size = read_count(f, 4);
        if (f->size > INTEGER_MAX) {
            vm_raise(f->L, "integral size %d is larger than limit of %d", (int)f->size,
                     INTEGER_MAX);
        }
        return true;
    case '<':
    case '>':
        f->is_big_endian = f->type == '>';
        return false;
    case '!':
        f->alignment = read_count(f, ALIGNMENT_DEFAULT);
        if (f->alignment == 0 || (f->alignment & (f->alignment - 1)) != 0) {
            vm_raise(f->L, "alignment %d is not a power of 2", (int)f->alignment);
        }
        return false;
    case ' ':
        return false;
    default:
        return luaL_argerror(f->L, 1, lua_pushfstring(f->L, "invalid format option '%c'", f->type));
    }
}

/* Reads the field that follows so many bytes. False: the format has ended. */
static bool next_field(struct format *f, size_t offset)
{
    while (*f->rest != '\0') {
        vm_spend(vm_of(f->L), VM_CALL_COST);
        if (read_letter(f)) {
            const size_t mask = (f->size < f->alignment ? f->size : f->alignment) - 1;

            f->padding = f->size == 0 || f->type == 'c' ? 0 : (mask + 1 - (offset & mask)) & mask;
            return true;
        }
    }
    return false;
}

/* Where the byte lies that has the i-th lowest value. */
static size_t place_of(const struct format *f, size_t i)
{
    return f->is_big_endian ? f->size - 1 - i : i;
}

static void pack_number(const struct format *f, double value)
{
    uint8_t *to = vm_extend(vm_of(f->L), f->size);
    uint64_t bits =
        value >= 0x1p63 && value < 0x1p64 ? (uint64_t)value : (uint64_t)vm_truncate(value);

    if (f->type == 'd') {
        memcpy(&bits, &value, sizeof(value));
    } else if (f->type == 'f') {
        const float single = (float)value;
        uint32_t word;

        memcpy(&word, &single, sizeof(word));
        bits = word;
    }
    for (size_t i = 0; i < f->size; i++, bits >>= 8) {
        to[place_of(f, i)] = (uint8_t)bits;
    }
}

static int struct_pack(lua_State *L)
{
    struct vm *vm = vm_of(L);
    struct format f = format_argument(L);
    int argument = 1;

    for (vm->text_n = 0; next_field(&f, vm->text_n);) {
        memset(vm_extend(vm, f.padding), 0, f.padding);
        if (f.type == 'c' || f.type == 's') {
            const struct bytes text = vm_string_argument(L, ++argument);

            luaL_argcheck(L, text.n >= f.size, argument + 1, "string too short");
            vm_append(vm, (struct bytes){text.p, f.size == 0 ? text.n : f.size});
        } else if (f.type != 'x') {
            pack_number(&f, vm_number_argument(L, ++argument));
        }
        if (f.type == 's' || f.type == 'x') {
            vm_append_byte(vm, 0);
        }
    }
    vm_push_text(L, vm);
    return 1;
}

static double unpack_number(const struct format *f, struct bytes field)
{
    uint64_t bits = 0;

    for (size_t i = 0; i < field.n && i < sizeof(bits); i++) {
        bits |= (uint64_t)field.p[place_of(f, i)] << (8 * i);
    }
    if (f->type == 'd') {
        double value;

        memcpy(&value, &bits, sizeof(value));
        return value;
    }
    if (f->type == 'f') {
        const uint32_t word = (uint32_t)bits;
        float single;

        memcpy(&single, &word, sizeof(single));
        return (double)single;
    }
    if (f->type < 'a') {
        return (double)bits;
    }
    if (field.n > 0 && field.n < sizeof(bits) && bits >> (8 * field.n - 1) != 0) {
        bits |= UINT64_MAX << (8 * field.n);
    }
    return (double)(int64_t)bits;
}

/* The size of "s" and "c0" depends on the data. */
static void measure_field(struct format *f, struct bytes data, size_t offset, int results_n)
{
    if (f->type == 'c' && f->size == 0) {
        if (results_n == 0 || !lua_isnumber(f->L, -1)) {
            vm_raise(f->L, "format 'c0' needs a previous size");
        }
        f->size = (size_t)vm_truncate(lua_tonumber(f->L, -1));
        lua_pop(f->L, 1);
    } else if (f->type == 's' && offset <= data.n) {
        f->size = strlen((const char *)data.p + offset) + 1; /* Lua ends each string with a zero. */
        if (f->size > data.n - offset) {
            vm_raise(f->L, "unfinished string in data");
        }
    }
}

static int struct_unpack(lua_State *L)
{
    struct format f = format_argument(L);
    const struct bytes data = vm_string_argument(L, 2);
    size_t offset = (size_t)luaL_optinteger(L, 3, 1);

    luaL_argcheck(L, offset > 0, 3, "offset must be 1 or greater");
    lua_settop(L, 2);
    for (offset--; next_field(&f, offset); offset += f.padding + f.size) {
        struct bytes field;

        measure_field(&f, data, offset, lua_gettop(L) - 2);
        if (offset > data.n || !bytes_slice(data, offset + f.padding, f.size, &field)) {
            return luaL_argerror(L, 2, "data string too short");
        }
        luaL_checkstack(L, 2, "too many results");
        vm_spend(vm_of(L), field.n);
        if (f.type == 'c' || f.type == 's') {
            vm_push(L, (struct bytes){field.p, field.n - (f.type == 's')});
        } else if (f.type != 'x') {
            lua_pushnumber(L, unpack_number(&f, field));
        }
    }
    lua_pushinteger(L, (lua_Integer)(offset + 1));
    return lua_gettop(L) - 2;
}

static int struct_size(lua_State *L)
{
    struct format f = format_argument(L);
    size_t n = 0;

    for (; next_field(&f, n); n += f.padding + f.size) {
        luaL_argcheck(L, f.type != 's', 1, "option 's' has no fixed size");
        luaL_argcheck(L, f.type != 'c' || f.size > 0, 1, "option 'c0' has no fixed size");
    }
    lua_pushinteger(L, (lua_Integer)n);
    return 1;
}

void struct_open(lua_State *L)
{
    static const luaL_Reg functions[] = {
        {"pack", struct_pack}, {"unpack", struct_unpack}, {"size", struct_size}, {0}};

    luaL_register(L, NULL, functions);
}
