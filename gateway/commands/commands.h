// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_COMMANDS_H
#define GATEWAY_COMMANDS_COMMANDS_H

/* All Redis commands. */

#include "gateway/engine/engine.h"

/* For engine_init. */
extern const struct command_set redis_commands;

#endif
