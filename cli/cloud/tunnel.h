// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_CLOUD_TUNNEL_H
#define CLI_CLOUD_TUNNEL_H

/*
 * Sends this process's TCP connections to a cluster's VMs through its jump host (ADR 293).
 *
 * One ssh runs as a child, and forwards a Unix socket to each port of each VM. The program avocado
 * is linked with --wrap=connect, and that wrapper puts a connection to such a socket in the place
 * of the caller's. So no code that is shared with enclaves or libavocado knows of the tunnel.
 *
 * The wrapper returns before the jump host has reached the VM. A refused connection therefore shows
 * as an end of the stream, and a dropped one as silence.
 *
 * tunnel_udp.c does the same for datagrams, with wrappers of sendmmsg and recvmmsg.
 */

#include "admin/cli.h"

#include <netinet/in.h>

/* Uses the jump host of this folder, if it has one. Call it before any thread is started. */
void tunnel_choose(const struct cli *c, const char *dir);
bool tunnel_is_chosen(void);
/* Logs in now, so that the time for that does not count against a request's timeout. A failure is
 * reported only when a connection needs the tunnel. */
void tunnel_open(void);

/* Whether the jump host forwards to a port of this address. */
bool tunnel_leads_to(struct in_addr ip);
/* Returns a blocking stream to the jump host's relay for UDP, or -1 while ssh is not logged in.
 * This does not log in: a client that has lost ssh also opens its TCP connections again. */
int tunnel_connect_to_relay(void);

#endif
