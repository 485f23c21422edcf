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

/* For client/quorum.h. */
/* Whether a voter among these places may reach a majority, which this client need not. */
bool core_has_serving_voter(const struct core *c, uint32_t group, uint32_t places);
/* Asks the voters of these groups about that. A node answers for one group at a time. */
void core_probe_groups(struct core *c, uint64_t now_ns, uint64_t groups);
bool core_has_seen_disks(const struct core *c);
void core_expire_groups(struct core *c, uint64_t now_ns, uint64_t groups);

#endif
