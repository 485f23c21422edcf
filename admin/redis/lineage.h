// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_LINEAGE_H
#define ADMIN_REDIS_LINEAGE_H

/*
 * Shows that a source has every write that the applications have made (ADR 290). A replica has them
 * once it has reached the offset of its primary. A primary has them unless another server has taken
 * its place, which only one of its *peers* can do: a server that has shared its replication.
 */

#include "admin/redis/outcome.h"
#include "admin/redis/server_info.h"

struct primary;

struct lineage {
    struct peer *peers;
    size_t peers_n;
    bool has_announcement;
    int64_t announced_epoch;
};

/* Reads the INFO of the server, and of each primary above it. Returns false, with the cause in
 * *why, if one does not answer or has lost the next. */
bool lineage_read(struct primary *p, struct outcome *why);
/* The server that takes the writes, as of the last lineage_read. */
struct primary *lineage_top(struct primary *p);
/* primary_ask for that server. */
const char *lineage_ask(struct primary *p, struct buffer *room, const struct bytes *argv,
                        size_t argc);
/* Takes a message of Sentinel from the replication stream. */
void lineage_note_hello(struct primary *p, struct bytes message);

/* These two wait for some seconds, and then return false with the cause in *why.
 *
 * The first waits until `p->info` is of a moment at which the server had all that its primary has
 * now. The second waits until no peer can have taken writes before `since_ms`, which is on the
 * monotonic clock. */
bool lineage_await_primary(struct primary *p, struct outcome *why);
bool lineage_await_peers(struct primary *p, uint64_t since_ms, struct outcome *why);

#endif
