// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_SERVER_USAGE_H
#define GATEWAY_COMMANDS_SERVER_USAGE_H

/* How the driver answers a user's `wants_usage`. */

#include "gateway/engine/engine.h"

/* The driver has tried to bring the user's `usage` up to date. */
void usage_finish(struct engine *e, struct user *u);

#endif
