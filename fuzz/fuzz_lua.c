// SPDX-License-Identifier: Apache-2.0
/* The decoders that scripts call. The first byte chooses one; the rest is one or two strings, which
 * a line break separates. What is decoded must survive being encoded, and patterns must match as
 * they do in Lua's own library.
 *
 * After the byte `R` come the replies that a script gets and the keys that it misses (LUA-8). */
#include "common/check.h"
#include "gateway/engine/evaluate.h"
#include "gateway/lua/sandbox/vm.h"

#include <lua5.1/lualib.h>
#include <stdcountof.h>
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

/* ---- reading ahead ---- */

/* The linker puts this in the place of the engine's function. */
void read_key(struct call *c, struct bytes key) __asm__("__wrap_evaluation_read_ahead");

void read_key(struct call *c, struct bytes key)
{
    CHECK(key.n > 0 && key.n <= 2 * (size_t)KEY_MAX);
    c->batch->copies_n++;
    if (key.p[key.n - 1] % 2 == 0) {
        read_ahead_note_use(c->batch);
    }
}

/* Zero bytes separate the parts. One that begins with `k` is a missed key, any other a reply. */
static void read_ahead(struct allocator *allocator, struct bytes rest)
{
    struct evaluation evaluation = {0};
    struct batch batch = {.memory = {.allocator = allocator, .limit = 64 << 10},
                          .evaluation = &evaluation};
    struct call script = {.batch = &batch, .reply.buffer.memory = &batch.memory};

    while (rest.n > 0) {
        const uint8_t *end = memchr(rest.p, 0, rest.n);
        const struct bytes part = {rest.p, end == NULL ? rest.n : (size_t)(end - rest.p)};
        const size_t taken = part.n + (end != NULL);

        if (part.n > 0 && part.p[0] != 'k') {
            buffer_append(&script.reply.buffer, part);
            read_ahead_note_reply(&script);
            buffer_clear(&script.reply.buffer);
        } else if (part.n > 1 && part.n - 1 <= KEY_MAX && evaluation.read_ahead != NULL) {
            read_ahead_note_miss(&script, (struct bytes){part.p + 1, part.n - 1});
        }
        rest = (struct bytes){rest.p + taken, rest.n - taken};
    }
    CHECK(batch.copies_n <= AVO_TXN_KEYS_LIMIT);
    if (evaluation.read_ahead != NULL) {
        read_ahead_free(&batch);
    }
    CHECK(allocator->used == 0);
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
    if (data[0] == 'R') {
        read_ahead(&allocator, (struct bytes){data + 1, size - 1});
        return 0;
    }
    in.script = scripts[data[0] % countof(scripts)];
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
