// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_STATUS_STATUS_PRINT_H
#define CLI_STATUS_STATUS_PRINT_H

/* The forms in which `avocado status` prints a survey and its view. */

#include "admin/owner.h"
#include "cli/status/view.h"

void status_print_text(const json_t *view);
/* `error`: why the exit code is not 0, although the cluster may serve; or NULL. */
void status_print_json(const struct survey *s, const json_t *view, const char *status,
                       const char *error);

/* "joining 40%", as all tables write a node's state. */
const char *status_node_state(const json_t *node, char to[static 32]);
/* "NAME (node 2): what to do." */
const char *status_alarm_text(const json_t *alarm, char *to, size_t size);

/* What `avocado status` does with these options, for commands that end by showing the cluster.
 * Returns its exit code. */
int status_show(const struct cli *c, const struct owner *o);

#endif
