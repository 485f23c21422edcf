// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_CHECK_ONCE_H
#define SIM_CHECK_ONCE_H

/* What named writes and versions promise beyond linearizability
 * (docs/internals/protocol/once.md). */

#include "sim/run.h"

/* A fault: one host sleeps, with all that is sent to it, or is cut off from the others. That lasts
 * for up to two minutes, and no other host is away meanwhile. */
void once_send_away(struct run *r);
/* A client has sent a write. By chance its sessions are replaced before the answer comes. */
void once_interrupt(struct run *r, uint8_t end);
/* After the network has healed: what is still to happen, or NULL. */
const char *once_wants(struct run *r);
void once_judge(struct run *r);

#endif
