// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_JOIN_MEMBER_H
#define CLI_JOIN_MEMBER_H

/*
 * The member of the CAS that `avocado join` runs beside a node, in a subfolder of the node's. The
 * first machines get one, so that the cluster does not depend on the machine of `avocado init`.
 */

#include "cli/cmd_join.h"

/* Starts a prepared node, and the machine's member if it has one. A node that has just enrolled
 * gets one if the CAS needs it. Returns the exit code. */
int join_member_start_with_node(struct machine *node, const struct join *o);

#endif
