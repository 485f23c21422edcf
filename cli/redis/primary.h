// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_REDIS_PRIMARY_H
#define CLI_REDIS_PRIMARY_H

/*
 * A running Redis, read as its replica does: a snapshot, then the stream of its writes. A second
 * connection asks how far that stream has come. Nothing is written to the server.
 */

#include "cli/redis/link.h"
#include "cli/redis/redis.h"
#include "cli/redis/spool.h"

struct primary {
    struct outcome *outcome;
    const struct redis_options *options;
    char host[256], user[128], name[272];
    uint16_t port;
    SSL_CTX *tls;

    struct link stream, questions;
    char history[41]; /* the replication id */
    /* Offsets in the stream. The caller sets `applied`, which is acknowledged. */
    int64_t received, applied, newest;
    struct backlog backlog;
    bool is_streaming;
    unsigned attempts; /* to connect again */
    char lost[320];    /* why nothing more will arrive; "": it may */
    uint64_t heard_ms, ticked_ms;
};

/* These return whether the outcome is good. */
bool primary_init(struct primary *s, const char *url, const struct redis_options *options,
                  struct outcome *o);
bool primary_fetch_snapshot(struct primary *s, struct spool *to, void (*meanwhile)(void *arg),
                            void *arg);

/* Moves what has arrived to the backlog, and keeps the connections alive. Call it often. */
void primary_serve(struct primary *s);
void primary_acknowledge(struct primary *s);
/* Sets `newest`. False: the server has not told it. */
bool primary_ask_offset(struct primary *s);
void primary_close(struct primary *s);

#endif
