// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_STATUS_STATUS_UDP_H
#define CLI_STATUS_STATUS_UDP_H

/* Blocked UDP, between this machine and the nodes and among the nodes. Reports come by TCP, and
 * would not show it. Findings are a JSON array of {node, from_node, address, text}; from_node is
 * absent for this machine. */

#include "admin/node_report.h"

/* Connects as the client of `path`, and appends the nodes that answer no datagram. It waits for
 * the connections to `places` (bits). Returns false if no node could be tried. */
bool status_udp_try(const char *path, uint32_t places, uint32_t timeout_ms, json_t *findings);
/* Appends the members that `from` gets no datagram from, if they are among the running ones. */
void status_udp_among(const struct node_report *from, const struct node_report *running,
                      json_t *findings);
/* Both, for a caller that has no reports. Nodes that refuse theirs add nothing. */
bool status_udp_examine(const char *path, uint32_t timeout_ms, json_t *findings);

#endif
