// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_LUA_SANDBOX_LIBRARIES_H
#define GATEWAY_LUA_SANDBOX_LIBRARIES_H

/* What scripts find in their globals, apart from the `redis` table. */

#include "gateway/lua/sandbox/vm.h"

/* ---- globals.c, LUA-2 ---- */

int globals_open(lua_State *L);
void globals_reset(lua_State *L);
/* Pushes the table behind _G. Scripts must never get hold of it. */
void globals_push(lua_State *L);
/* Pops a table, whose fields are the globals until the next call or run. */
void globals_show(lua_State *L);
/* Makes reading a missing field of the table on top an error. */
void globals_make_strict(lua_State *L);
/* Replaces the table on top with a read-only view of it. */
void globals_make_view(lua_State *L);
/* Raises an error if the value is such a view. */
void globals_check_writable(lua_State *L, int index);

/* Each of these puts its functions into the table on top. */
void standard_open_base(lua_State *L);
void standard_open_coroutine(lua_State *L);
void standard_open_math(lua_State *L);
void standard_open_string(lua_State *L);
void standard_open_table(lua_State *L);
void pattern_open(lua_State *L);
void bit_open(lua_State *L);
void json_open(lua_State *L);
void msgpack_open(lua_State *L);
void struct_open(lua_State *L);

/* ---- within cjson ---- */

enum { JSON_INVALID_AS_NULL = 2 }; /* encodes_invalid, beside 0 and 1 */
void json_reset(struct json_settings *s);
int json_decode(lua_State *L);

#endif
