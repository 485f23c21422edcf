// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_REDIS_SCRIPT_H
#define SIM_REDIS_SCRIPT_H

/*
 * The one script of the simulated Redis clients. Its arguments are commands, each behind its number
 * of words. It runs them in order and returns their replies, as a MULTI does.
 */

#define SCRIPT_FUNCTION "run"
#define SCRIPT_ERROR "ERR raised" /* The routine @raise ends the script with this. */

enum { SCRIPT_SHA1_TEXT = 41 };

extern const char script_source[];  /* For EVAL. */
extern const char script_library[]; /* For FUNCTION LOAD. */

/* Returns `to`. */
const char *script_sha1(char to[static SCRIPT_SHA1_TEXT]);

#endif
