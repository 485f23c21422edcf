// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_SERVER_STATS_H
#define GATEWAY_COMMANDS_SERVER_STATS_H

/* What the metrics and the console read of the statistics behind INFO and SLOWLOG. These functions
 * check no rights. */

#include "gateway/engine/session.h"
#include "trusted/access/hot_keys.h"

/* Totals since the gateway started. CONFIG RESETSTAT does not lower them. */
struct command_stats {
    struct latency duration; /* of each call that was not rejected */
    uint64_t rejected, failed;
};

/* For a row of the engine's table. NULL: no client has sent that command. */
const struct command_stats *stats_of_command(const struct engine *e, size_t row);

/* The keys that the commands of one engine have named since the last call. Counting begins with the
 * first call, and ends when there has been none for a while. The group must be paused. */
void stats_take_hot_keys(struct engine *e, struct hot_keys *ret);

struct slow_command {
    uint64_t id;
    const char *user, *command, *peer;
    struct bytes key; /* the start of its first key, or empty */
    int64_t unix_s;
    uint64_t us;
};

/* Finds the newest entry of any user's slow log that has a lower id. False: there is none. */
bool slowlog_find_before(const struct engine *e, uint64_t id, struct slow_command *ret);

#endif
