// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_ACL_POLL_H
#define GATEWAY_SERVER_ACL_POLL_H

/* GW-30: a gateway whose users come from files asks the CAS for the access list, as each of their
 * clients. */

#include "gateway/server/gateway.h"

/* Asks once, waits for the answer, and sets g->acl_poll. UNAVAILABLE: out of memory. */
enum err acl_poll_start(struct gateway *g, struct explain *why);
/* The others allow NULL. */
void acl_poll_free(struct acl_poll *p);
/* The files of the users were read again. */
void acl_poll_refresh(struct acl_poll *p);
void acl_poll_tick(struct acl_poll *p);
/* False: the users may have changed before `since_ms`, and an answer is on its way. */
bool acl_poll_is_fresh(struct acl_poll *p, uint64_t since_ms);

#endif
