// SPDX-License-Identifier: Apache-2.0
#include "gateway/lua/sandbox/vm.h"

#include "gateway/lua/sandbox/libraries.h"

#include <stdarg.h>

/* One instruction can take time in proportion to the largest string or table, as a comparison
 * does. So the larger that is, the fewer instructions lie between two polls. */
enum { PERIOD_MAX = 1000, PERIOD_BYTES = 8 << 20 };
enum { SOURCE_PIECE = 1024, TEXT_LEAST = 256 };

void vm_abort(struct vm *vm, enum vm_end end)
{
    vm->end = end;
    longjmp(vm->exit, 1);
}

void vm_raise(lua_State *L, const char *format, ...)
{
    va_list arguments;

    luaL_where(L, 1);
    va_start(arguments, format);
    (void)lua_pushvfstring(L, format, arguments);
    va_end(arguments);
    lua_concat(L, 2);
    (void)lua_error(L);
    __builtin_unreachable();
}

void vm_poll(struct vm *vm)
{
    vm->fuel = VM_FUEL;
    vm->poll(vm);
}

static void on_count(lua_State *L, lua_Debug *where)
{
    (void)where;
    vm_poll(vm_of(L));
}

void vm_switch(struct vm *vm, lua_State *to)
{
    const size_t period = PERIOD_BYTES / (vm->largest + 1) + 1;

    vm->running = to;
    (void)lua_sethook(to, on_count, LUA_MASKCOUNT, period < PERIOD_MAX ? (int)period : PERIOD_MAX);
}

/* Polling here also bounds the compiler, the collector and most functions of Lua's libraries. */
static void *allocate(void *context, void *p, size_t old, size_t n)
{
    struct vm *vm = context;

    vm_spend(vm, n + VM_CALL_COST);
    if (n == 0) {
        if (p != NULL) {
            heap_give(&vm->heap, p, old);
        }
        return NULL;
    }
    p = p == NULL ? heap_take(&vm->heap, n) : heap_resize(&vm->heap, p, old, n);
    if (p == NULL) {
        vm_abort(vm, VM_NO_MEMORY);
    }
    if (n > vm->largest) {
        vm->largest = n;
        if (vm->running != NULL) {
            vm_switch(vm, vm->running);
        }
    }
    return p;
}

static enum vm_end enter(struct vm *vm, lua_CFunction body)
{
    if (vm->main == NULL) {
        vm->heap.limit = VM_MEMORY_MAX;
        vm->main = lua_newstate(allocate, vm);
        if (lua_cpcall(vm->main, globals_open, NULL) != 0) {
            vm_abort(vm, VM_NO_MEMORY);
        }
    }
    lua_settop(vm->main, 0);
    vm_switch(vm, vm->main);
    json_reset(&vm->json);
    globals_reset(vm->main);
    return lua_cpcall(vm->main, body, NULL) == 0 ? VM_DONE : VM_RAISED;
}

enum vm_end vm_run(struct vm *vm, lua_CFunction body)
{
    vm->stack_base = (uintptr_t)__builtin_frame_address(0);
    vm->fuel = VM_FUEL;
    if (setjmp(vm->exit) != 0) {
        vm_clear(vm);
        return vm->end;
    }
    return enter(vm, body);
}

void vm_clear(struct vm *vm)
{
    heap_clear(&vm->heap);
    vm->main = vm->running = NULL;
    vm->text = (struct mbytes){0};
    vm->largest = 0;
}

/* It runs no Lua code: the parser of 5.1.5 does not survive a collection in its reader. */
static const char *read_source(lua_State *L, void *context, size_t *ret_n)
{
    struct bytes *rest = context;
    const uint8_t *p = rest->p;

    if (rest->n == 0) {
        *ret_n = 0;
        return NULL;
    }
    vm_poll(vm_of(L));
    *ret_n = rest->n < SOURCE_PIECE ? rest->n : SOURCE_PIECE;
    *rest = (struct bytes){p + *ret_n, rest->n - *ret_n};
    return (const char *)p;
}

int vm_compile(lua_State *L, struct bytes source, const char *name)
{
    if (source.n > 0 && source.p[0] == (uint8_t)LUA_SIGNATURE[0]) {
        lua_pushliteral(L, "binary chunks cannot be loaded");
        return LUA_ERRSYNTAX;
    }
    return lua_load(L, read_source, &source, name);
}

struct bytes vm_string_argument(lua_State *L, int index)
{
    size_t n;
    const char *p = luaL_checklstring(L, index, &n);

    return (struct bytes){(const uint8_t *)p, n};
}

double vm_number_argument(lua_State *L, int index)
{
    if (lua_type(L, index) == LUA_TSTRING) {
        vm_spend(vm_of(L), lua_objlen(L, index));
    }
    return luaL_checknumber(L, index);
}

uint8_t *vm_extend(struct vm *vm, size_t n)
{
    if (n > VM_MEMORY_MAX) {
        vm_abort(vm, VM_NO_MEMORY);
    }
    if (vm->text.p == NULL || n > vm->text.n - vm->text_n) {
        const size_t size = vm->text_n + vm->text_n / 2 + n + TEXT_LEAST;

        vm->text = (struct mbytes){allocate(vm, vm->text.p, vm->text.n, size), size};
    }
    vm_spend(vm, n);
    vm->text_n += n;
    return vm->text.p + vm->text_n - n;
}

void vm_append(struct vm *vm, struct bytes more)
{
    bytes_copy(vm_extend(vm, more.n), more);
}
