// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_SCRIPTS_H
#define GATEWAY_COMMANDS_SCRIPTS_H

/* The Lua scripts of well-known libraries, each as a function of its first key (GW-11).
 * It finds any others by call_cell. */

#include "gateway/commands/call.h"

struct script {
    const char *fingerprint; /* SHA-1 of its normal form */
    size_t arguments;
    bool (*evaluate)(struct call *c, struct cell *cell);
    const char *origin; /* for the manual page */
};

extern const struct script scripts[];
extern const size_t scripts_n;

#endif
