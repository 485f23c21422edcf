// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_LUA_LIBRARY_H
#define GATEWAY_LUA_LIBRARY_H

/*
 * LUA-6: libraries of functions, as the cluster stores them in its system key space.
 *
 *   functions       the catalog: a line for each library, "NAME SHA1 FUNCTION FUNCTION ...\n"
 *   library:NAME    its source
 *
 * A call reads the small catalog, and the source only if its interpreter has not compiled it yet.
 * All functions here run within run_protected, and raise an error or abort where they fail.
 */

#include "gateway/lua/run.h"

struct library {
    struct bytes name, sha1;
    struct bytes functions; /* for next_word */
    struct bytes line;      /* without its line break */
};

/* The fields of a registered function, which is a Lua array. */
enum { FUNCTION_NAME = 1, FUNCTION_CALLBACK, FUNCTION_FLAGS, FUNCTION_DESCRIPTION };

struct cell *catalog_open(lua_State *L, unsigned rights);
/* False: the catalog has ended. */
bool catalog_next(struct bytes *rest, struct library *ret);
bool catalog_find_library(struct bytes catalog, struct bytes name, struct library *ret);
/* Names of functions are the same in any case. */
bool catalog_find_function(struct bytes catalog, struct bytes name, struct library *ret);

struct cell *library_open(lua_State *L, struct bytes name, unsigned rights);
/* Runs the library's code, and pushes an array of the functions that it has registered. */
void library_push_stored(lua_State *L, const struct library *library);
/* The same for a source with its shebang. Sets the name. */
void library_push_new(lua_State *L, struct bytes source, struct bytes *ret_name);
/* Pushes one function of such an array, which is on top. False: it has none of that name. */
bool library_push_function(lua_State *L, struct bytes name);

#endif
