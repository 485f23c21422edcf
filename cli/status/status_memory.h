// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_STATUS_STATUS_MEMORY_H
#define CLI_STATUS_STATUS_MEMORY_H

/* What 'avocado status' says of memory that is nearly used up, and of what waits for it. */

#include "admin/node_report.h"

/* Of the node with this name, in lines of their own; nothing if there is room. */
void status_memory_print(const char *node, const struct node_report *r);
/* The same as objects {node, memory, percent} and {node, waits_for}, appended to `to`. */
void status_memory_json(const struct node_report *r, json_t *to);

#endif
