// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_LIST_HANDLERS_H
#define GATEWAY_COMMANDS_LIST_HANDLERS_H

/* The handlers for lists, and what their files share. */

#include "gateway/commands/collection/sequence.h"

/* list.c */
command_handler cmd_lindex, cmd_linsert, cmd_llen, cmd_lpos, cmd_lrange, cmd_lrem, cmd_lset,
    cmd_ltrim;
/* Gives NULL for a key that does not exist. False: it has replied. */
bool list_open(struct call *c, size_t key, bool create, struct object **ret);
/* After elements were removed: announces the event, and the end of a list that is empty. */
void list_notify_removal(struct call *c, size_t key, const struct object *o, const char *event);

/* list_ends.c */
command_handler cmd_blmove, cmd_blmpop, cmd_blpop, cmd_brpop, cmd_brpoplpush, cmd_lmove, cmd_lmpop,
    cmd_lpop, cmd_lpush, cmd_lpushx, cmd_rpop, cmd_rpoplpush, cmd_rpush, cmd_rpushx;

#endif
