// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CORE_CORE_REACH_H
#define CLIENT_CORE_CORE_REACH_H

/* Whether datagrams get through to the nodes whose control connections stand (RPC-31). */

#include "client/core/core.h"

/* Sends a PING to every shard that has never answered. False: there is none. */
bool core_greet(struct core *c);
/* False: there is no session to that shard. */
bool core_session_info(const struct core *c, uint32_t place, uint32_t shard,
                       struct rpc_session_info *ret);

#endif
