// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_REHEARSAL_H
#define ADMIN_REDIS_REHEARSAL_H

/* Finds, for --dry-run, the commands that a server has run and an import could not repeat. */

#include "admin/redis/follow.h"

/* Adds the number of calls of each to the object `calls`, under its name. */
void rehearsal_find_commands(struct replay *y, struct primary *p, json_t *calls);

#endif
