// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_LUA_SANDBOX_VM_H
#define GATEWAY_LUA_SANDBOX_VM_H

/*
 * A Lua 5.1 interpreter with bounds (LUA-3). It runs one script at a time, and knows nothing of
 * commands.
 *
 * A script that passes a bound gets no Lua error, which it could catch. vm_abort jumps out of the
 * interpreter, whose heap is then freed whole. Code that Lua calls must therefore own nothing
 * outside that heap, unless the caller of vm_run can free it.
 */

#include "gateway/lua/sandbox/heap.h"

#include <lua5.1/lauxlib.h>
#include <lua5.1/lua.h>
#include <setjmp.h>

enum {
    VM_MEMORY_MAX = 128 << 20,
    VM_STACK_MAX = 256 << 10, /* of the C stack; what does not recurse needs a little more */
    VM_FUEL = 1 << 14,        /* units of work between two polls; a unit is about a byte */
    VM_CALL_COST = 32,
};

enum vm_end {
    VM_DONE,
    VM_RAISED, /* The error is on the stack. */
    /* After these the interpreter is empty, and the next run builds it anew. */
    VM_NO_MEMORY,
    VM_NO_STACK,
    VM_STOPPED,
};

struct json_settings {
    int converts_sparse, sparse_ratio, sparse_safe, encode_depth, decode_depth, precision;
    int keeps_buffer, encodes_invalid, decodes_invalid;
};

struct vm {
    /* Set by the owner, with heap.memory. */
    lua_CFunction extend;        /* adds globals to the table that is its argument; or NULL */
    void (*poll)(struct vm *vm); /* called often; it may suspend the fiber, or call vm_abort */
    void *context;
    uint64_t random; /* the state of math.random */

    struct heap heap;
    lua_State *main, *running;
    jmp_buf exit;
    enum vm_end end;
    uintptr_t stack_base;
    size_t fuel;
    size_t largest; /* allocation */
    struct json_settings json;
    /* Where a library function builds its result. It must call no Lua code meanwhile. */
    struct mbytes text;
    size_t text_n;
};

/* Calls `body` in protected mode. No script can tell what ran before (LUA-2). */
enum vm_end vm_run(struct vm *vm, lua_CFunction body);
/* Frees the interpreter's memory. It can run again. */
void vm_clear(struct vm *vm);

/* ---- for code that Lua calls ---- */

static inline struct vm *vm_of(lua_State *L)
{
    void *vm;

    (void)lua_getallocf(L, &vm);
    return vm;
}

_Noreturn void vm_abort(struct vm *vm, enum vm_end end);
/* Raises a Lua error, with the formats of lua_pushfstring. */
_Noreturn void vm_raise(lua_State *L, const char *format, ...);
void vm_poll(struct vm *vm);

/* Every loop whose length a script chooses calls this. */
static inline void vm_spend(struct vm *vm, size_t units)
{
    if (units < vm->fuel) {
        vm->fuel -= units;
    } else {
        vm_poll(vm);
    }
}

/* Every function that recurses calls this. */
static inline void vm_descend(struct vm *vm)
{
    if (vm->stack_base - (uintptr_t)__builtin_frame_address(0) > VM_STACK_MAX) {
        vm_abort(vm, VM_NO_STACK);
    }
    vm_spend(vm, VM_CALL_COST);
}

/* Says which coroutine runs from now on. */
void vm_switch(struct vm *vm, lua_State *to);
/* Like luaL_loadbuffer, but it takes no bytecode. */
int vm_compile(lua_State *L, struct bytes source, const char *name);

/* These raise an error for an argument of another type. */
struct bytes vm_string_argument(lua_State *L, int index);
double vm_number_argument(lua_State *L, int index);

static inline void vm_push(lua_State *L, struct bytes text)
{
    lua_pushlstring(L, text.n == 0 ? "" : (const char *)text.p, text.n);
}

/* Rounds towards zero. What does not fit becomes INT64_MIN, as in Redis on x86. */
static inline int64_t vm_truncate(double value)
{
    return value > -0x1p63 && value < 0x1p63 ? (int64_t)value : INT64_MIN;
}

/* Appends n bytes to vm->text for the caller to fill. */
uint8_t *vm_extend(struct vm *vm, size_t n);
void vm_append(struct vm *vm, struct bytes more);

static inline void vm_append_byte(struct vm *vm, uint8_t byte)
{
    *vm_extend(vm, 1) = byte;
}

static inline void vm_push_text(lua_State *L, const struct vm *vm)
{
    vm_push(L, (struct bytes){vm->text.p, vm->text_n});
}

#endif
