// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_SERVER_STATS_H
#define GATEWAY_COMMANDS_SERVER_STATS_H

/* What the metrics and the console read of the statistics behind INFO and SLOWLOG. These functions
 * check no rights. */

#include "gateway/engine/session.h"

/* Totals since the gateway started. CONFIG RESETSTAT does not lower them. */
struct command_stats {
    struct latency duration; /* of each call that was not rejected */
    uint64_t rejected, failed;
};

/* For a row of the engine's table. NULL: no client has sent that command. */
const struct command_stats *stats_of_command(const struct engine *e, size_t row);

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
