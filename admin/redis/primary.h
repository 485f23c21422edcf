// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_PRIMARY_H
#define ADMIN_REDIS_PRIMARY_H

/*
 * A running Redis, read as its replica does: a snapshot, then the stream of its writes. A second
 * connection asks how far that stream has come. Nothing is written to the server.
 */

#include "admin/redis/link.h"
#include "admin/redis/redis.h"
#include "admin/redis/spool.h"
#include "trusted/wire/key_space.h"

struct primary {
    struct outcome *outcome;
    const struct redis_options *options;
    char host[256], user[128], name[272];
    char given_host[256]; /* by the user; other primaries are found through that server */
    uint16_t port;
    SSL_CTX *tls;
    void (*meanwhile)(void *arg); /* is called while it waits before the stream begins */
    void *arg;
    bool is_scanned, hides_functions;

    struct link stream, questions;
    char history[41]; /* the replication id */
    /* Offsets in the stream. The caller sets `applied`, which is acknowledged. */
    int64_t received, applied, newest;
    int64_t keys_n[KEY_SPACE_DATABASES]; /* by primary_ask_counts */
    struct backlog backlog;
    bool is_streaming;
    bool has_sent_commands;
    unsigned attempts; /* to connect again */
    char lost[320];    /* why nothing more will arrive; "": it may */
    uint64_t heard_ms, ticked_ms;
};

/* Returns whether the outcome is good. */
bool primary_init(struct primary *s, const char *url, const struct redis_options *options,
                  struct outcome *o);
/* Another server with the same user and TLS settings. */
void primary_init_like(struct primary *s, const struct primary *model, const char *host,
                       uint16_t port);
/* The second must follow if the first succeeds. A failure of the first goes to *why. */
bool primary_request_snapshot(struct primary *s, struct outcome *why);
bool primary_receive_snapshot(struct primary *s, struct spool *to);
/* primary_scan.c: the same without replication. */
void primary_scan(struct primary *server, struct spool *to);

/* Returns the text of the reply, which lies in `room`; "" after a failure. */
const char *primary_ask(struct primary *s, struct buffer *room, const struct bytes *argv,
                        size_t argc);
/* The next reply on `questions`, which is valid until the next call. An error fails the reader. */
struct reader primary_reply(struct primary *s, const char *command, struct outcome *why);

/* Moves what has arrived to the backlog, and keeps the connections alive. Call it often. */
void primary_serve(struct primary *s);
void primary_acknowledge(struct primary *s);
/* Sets `newest`. False: the server has not told it. */
bool primary_ask_offset(struct primary *s);
/* The same, and sets `keys_n` to the numbers of keys at that offset. */
bool primary_ask_counts(struct primary *s);
void primary_stop_stream(struct primary *s);
void primary_close(struct primary *s);

#endif
