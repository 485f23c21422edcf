// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_PRIMARY_H
#define ADMIN_REDIS_PRIMARY_H

/*
 * A running Redis, read as its replica does: a snapshot, then the stream of its writes. A second
 * connection asks how far that stream has come. No data of the server is changed.
 */

#include "admin/redis/lineage.h"
#include "admin/redis/link.h"
#include "admin/redis/redis.h"
#include "admin/redis/samples.h"
#include "admin/redis/spool.h"

constexpr int PRIMARY_SILENCE_MS = 60000; /* Redis' repl-timeout */

struct primary {
    struct outcome *outcome;
    const struct redis_options *options;
    struct server_address address;
    char user[128], name[272];
    char given_host[256]; /* by the user; other servers are found through that one */
    SSL_CTX *tls;
    int timeout_ms;
    bool is_untrusted;            /* It is not given the password. */
    void (*meanwhile)(void *arg); /* is called while it waits */
    void *arg;
    unsigned busy_n; /* While it is not 0, primary_serve makes no request. */
    bool is_scanned, hides_functions, hides_indexes, has_indexes, refuses_connections;

    struct link stream, questions;
    struct server_info info;
    struct buffer info_text;
    uint64_t asked_ms;                   /* for `info`, on the monotonic clock */
    int64_t skew_least_ms, skew_most_ms; /* Its clock was so far behind this machine's. */
    struct primary *upstream;            /* its primary, if it is a replica */
    struct lineage lineage;
    int64_t skew_ms; /* What turns a date of the source into one of this machine. */

    bool is_followed; /* The caller sets it before the snapshot. */
    char history[SERVER_ID_LEN + 1];
    /* Offsets in the stream. The caller sets `applied`, and `needed` if it waits for one. */
    int64_t received, applied, needed;
    struct backlog backlog;
    struct samples samples;
    char sampled_run_id[SERVER_ID_LEN + 1];
    bool is_streaming, is_resuming, has_sent_commands;
    bool is_in_the_way;      /* The server would behave differently without this replica. */
    bool hides_min_replicas; /* It refuses CONFIG GET. */
    unsigned attempts;       /* to connect again */
    char lost[640];          /* why nothing more will arrive; "": it may */
    uint64_t heard_ms, ticked_ms;
};

/* Returns whether the outcome is good. */
bool primary_init(struct primary *s, const char *url, const struct redis_options *options,
                  struct outcome *o);
/* Another server with the same user and TLS settings. */
void primary_init_like(struct primary *s, const struct primary *model,
                       const struct server_address *address);
void primary_close_upstream(struct primary *s);
void primary_close(struct primary *s);

/* Returns the text of the reply, which lies in `room`; "" after a failure. */
const char *primary_ask(struct primary *s, struct buffer *room, const struct bytes *argv,
                        size_t argc);
/* The next reply on `questions`, which is valid until the next call. An error fails the reader. */
struct reader primary_reply(struct primary *s, const char *command, struct outcome *why);
/* Sets `info`. These functions return false with the cause in *why. */
bool primary_read_info(struct primary *s, struct outcome *why);
bool primary_log_in(struct primary *s, struct link *l, struct outcome *why);
/* Copies the text of the reply to `to`, unless that is nullptr. */
bool primary_request(struct primary *s, struct link *l, struct buffer *to, struct outcome *why,
                     const struct bytes *argv, size_t argc);
/* Waits for more bytes. Returns false if the link is broken, or has been silent for too long. */
bool primary_receive(struct primary *s, struct link *l);

/* ---- primary_scan.c: a snapshot without replication ---- */

void primary_scan(struct primary *server, struct spool *to);

/* ---- primary_stream.c ---- */

/* lineage_read, which also updates `skew_ms` and `samples`. */
bool primary_sample(struct primary *s, struct outcome *why);
/* The second must follow if the first succeeds. A failure of the first goes to *why. */
bool primary_request_snapshot(struct primary *s, struct outcome *why);
bool primary_receive_snapshot(struct primary *s, struct spool *to);
/* Moves what has arrived to the backlog, and keeps the connections alive. Call it often. */
void primary_serve(struct primary *s);
/* Lets a command go on that waits for all replicas. The import must end after that. */
void primary_acknowledge_all(struct primary *s);
void primary_stop_stream(struct primary *s);

#endif
