// SPDX-License-Identifier: Apache-2.0
/* The decoders that scripts call. The first byte chooses one; the rest is one or two strings, which
 * a line break separates. What is decoded must survive being encoded, and patterns must match as
 * they do in Lua's own library. */
#include "common/check.h"
#include "gateway/lua/sandbox/vm.h"

#include <lua5.1/lualib.h>
#include <stdlib.h>

enum { POLLS_MAX = 20, PATTERN_MAX = 200 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *const scripts[] = {
    "local function all(...) local t = {...} for i = 1, select('#', ...) do "
    "t[i] = tostring(t[i]) end return table.concat(t, '|') end "
    "local function try(f, ...) return all((function(ok, ...) if ok then return ... end end)"
    "(pcall(f, ...))) end "
    "local p, s = ... "
    "return all(try(s.find, s, p), try(s.find, s, p, -3, true), try(s.match, s, p, 2), "
    "try(s.gsub, s, p, '<%0%1>'), try(s.gsub, s, p, all, 3), "
    "try(function() local t = {} for a, b in s:gmatch(p) do t[#t + 1] = all(a, b) end "
    "return table.concat(t) end))",

    "local ok, v = pcall(cjson.decode, table.concat({...}, '\\n')) "
    "cjson.encode_invalid_numbers(true) "
    "if ok then local back = cjson.decode(cjson.encode(v)) "
    "assert(type(back) == type(v) and (type(v) ~= 'string' or back == v)) end",

    "local ok, v = pcall(cmsgpack.unpack, table.concat({...}, '\\n')) "
    "if ok and type(v) ~= 'table' then local back = cmsgpack.unpack(cmsgpack.pack(v)) "
    "assert(back == v or v ~= v) end "
    "pcall(cmsgpack.pack, v) pcall(cmsgpack.unpack_limit, select(2, ...), 2, #(...))",

    ("local format, data = ... pcall(struct.size, format) "
     "pcall(function() struct.pack(format, struct.unpack(format, data)) end)"),
};

struct input {
    const char *script;
    struct bytes first, second;
    unsigned polls;
};

static void poll(struct vm *vm)
{
    struct input *in = vm->context;

    if (++in->polls > POLLS_MAX) {
        vm_abort(vm, VM_STOPPED);
    }
}

static void call(lua_State *L, const struct input *in)
{
    CHECK(luaL_loadstring(L, in->script) == 0);
    vm_push(L, in->first);
    vm_push(L, in->second);
    lua_call(L, 2, 1);
}

static int body(lua_State *L)
{
    const struct input *in = vm_of(L)->context;

    call(L, in);
    if (in->script == scripts[0] && in->first.n <= PATTERN_MAX) {
        lua_State *stock = luaL_newstate();

        luaL_openlibs(stock);
        call(stock, in);
        CHECK(bytes_equal(vm_string_argument(L, -1), vm_string_argument(stock, -1)));
        lua_close(stock);
    }
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct allocator allocator = {.take = malloc, .give = free, .limit = 4 << 20};
    struct memory memory = {.allocator = &allocator, .limit = SIZE_MAX};
    struct input in = {0};
    struct vm vm = {.poll = poll, .context = &in, .heap.memory = &memory};
    const uint8_t *line_break;

    if (size == 0) {
        return 0;
    }
    in.script = scripts[data[0] % (sizeof(scripts) / sizeof(*scripts))];
    in.first = (struct bytes){data + 1, size - 1};
    line_break = memchr(in.first.p, '\n', in.first.n);
    if (line_break != NULL) {
        in.first.n = (size_t)(line_break - in.first.p);
        in.second = (struct bytes){line_break + 1, size - in.first.n - 2};
    }
    CHECK(vm_run(&vm, body) != VM_RAISED);
    vm_clear(&vm);
    CHECK(allocator.used == 0);
    return 0;
}
