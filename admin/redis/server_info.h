// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_SERVER_INFO_H
#define ADMIN_REDIS_SERVER_INFO_H

/* What a Redis says about itself in INFO, and what Sentinel announces about it. Pure. */

#include "gateway/resp/word.h"
#include "trusted/wire/key_space.h"

constexpr size_t SERVER_ID_LEN = 40;

struct server_address {
    char host[256];
    uint16_t port; /* 0 if nobody can connect to it */
};

/* Counters that show changes which the replication stream lacks (samples.h). */
struct server_counters {
    int64_t changes_n;      /* since the last save */
    int64_t script_calls_n; /* EVAL, EVALSHA and FCALL */
    int64_t silent_calls_n; /* of the commands of command_may_change_silently */
    int64_t opaque_calls_n; /* commands that count more changes than they replicate */
};

/* Redis neither counts nor replicates that a BITFIELD which overflows has lengthened its string, or
 * that XDELEX has removed the pending entries of a message that was deleted before. */
bool command_may_change_silently(struct bytes name);

/* A number that the server has not told is -1. */
struct server_info {
    int64_t major_version;
    char run_id[SERVER_ID_LEN + 1];
    bool is_sentinel, is_cluster, is_loading, is_shutting_down;

    /* The replication ids, the offset, and the first offset that `former_history` lacks. */
    char history[SERVER_ID_LEN + 1], former_history[SERVER_ID_LEN + 1];
    int64_t offset, fork_offset, backlog_offset;
    bool is_replica, is_link_up, is_writable_replica;
    struct server_address primary;
    int64_t good_replicas_n; /* It is told only if min-replicas-to-write is set. */

    /* The server's date was between these two. */
    int64_t earliest_ms, latest_ms;
    struct server_counters counters;
    int64_t keys_n[KEY_SPACE_DATABASES];
};

/* `now_ms` is this machine's date, which stands in for what the server does not tell of its own. */
void server_info_parse(struct bytes text, int64_t now_ms, struct server_info *ret);

struct listed_replica {
    struct server_address address;
    bool is_online;
    int64_t lag_s; /* since its last acknowledgement */
};

/* These two take the next such line from `rest`, and return false if there is none. */
bool server_info_next_replica(struct bytes *rest, struct listed_replica *ret);
bool server_info_next_command(struct bytes *rest, struct bytes *ret_name, int64_t *ret_calls_n);

/* Reads a message of the channel __sentinel__:hello. Returns false if it is malformed. */
bool sentinel_hello_parse(struct bytes message, struct server_address *ret_primary,
                          int64_t *ret_epoch);

bool server_address_equal(const struct server_address *a, const struct server_address *b);
/* Removes the part before the first separator from `rest`, and returns it. */
struct bytes cut_part(struct bytes *rest, char separator);

#endif
