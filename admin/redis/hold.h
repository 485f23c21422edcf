// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_HOLD_H
#define ADMIN_REDIS_HOLD_H

/*
 * A copy that lags must not expire keys: the source may already have given them more time. So while
 * an import follows a server, each deadline is stored very far in the future, from where it can be
 * told and brought back. Meanwhile the source's own deletions arrive (ADR 290).
 */

#include "admin/redis/gateway_child.h"

enum held { HELD_KEYS = 1, HELD_FIELDS = 2 };

/* Of a date or a duration. */
int64_t hold_ms(int64_t ms);
/* If the command sets a deadline, changes it and returns which kind. `room` then holds an argument.
 */
unsigned hold_command(struct bytes *argv, size_t *argc, uint8_t room[static WORD_INTEGER_MAX]);
/* Brings back the deadlines of these kinds in all databases. */
void hold_release(struct gateway_child *g, unsigned held);

#endif
