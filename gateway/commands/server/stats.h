// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_SERVER_STATS_H
#define GATEWAY_COMMANDS_SERVER_STATS_H

/* What the metrics and the console read of the statistics behind INFO and SLOWLOG. These functions
 * check no rights. */

#include "gateway/engine/session.h"
#include "gateway/resp/word.h"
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

enum { SLOW_QUEUED_MAX = 8 };

/* What an entry of the slow log keeps of its command's arguments, or of an EXEC's commands. */
struct slow_content {
    size_t argc;
    struct slow_queued {
        const struct command *command;
        unsigned calls_n;
    } queued[SLOW_QUEUED_MAX]; /* in the order of their first calls */
    unsigned others_n;         /* calls of further commands */
    uint8_t queued_n;
    uint8_t database; /* of the first key, if there is one */
    bool has_key;
    uint8_t key_n;
    uint8_t key[WORD_QUOTED_MAX + 1]; /* The last byte only shows that the key is cut. */
};

struct slow_command {
    uint64_t id;
    const char *user, *command, *peer;
    struct slow_content content;
    int64_t unix_s;
    uint64_t us;
};

/* Finds the newest entry of any user's slow log that has a lower id. False: there is none. */
bool slowlog_find_before(const struct engine *e, uint64_t id, struct slow_command *ret);

#endif
