// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_SERVER_ACCESS_LOG_H
#define GATEWAY_COMMANDS_SERVER_ACCESS_LOG_H

/*
 * LOG-4: turns logins and commands into events of the access log, and queues them. The queue is
 * written to the store by log_writer.c. Pure.
 *
 * A command is recorded when its reply leaves, by the gateway that has its connection. What it does
 * while it is evaluated, as a script does, is kept with the call until then.
 */

#include "gateway/commands/server/log_share.h"
#include "gateway/engine/hooks.h"
#include "gateway/objects/log_block.h"

/* LOG-10. Each has a share of the log, so that none of them can displace the others. */
enum log_origin {
    LOG_OF_STRANGER,   /* a failed login, or a command before a login */
    LOG_OF_REFUSAL,    /* a command that its user may not run */
    LOG_OF_OTHER_USER, /* any other event of a user without a right on recorded keys */
    LOG_SHARES_N,
    LOG_OF_ENTITLED = LOG_SHARES_N, /* These are not limited. */
};

struct access_log {
    struct engine *engine;
    struct access_log_settings settings; /* the last ones with which the log was on */
    /* Whether a user has this name. Any other name in a failed login may be a password. */
    bool (*is_user)(void *server, struct bytes name);
    void *server;

    struct memory memory;
    struct buffer queue; /* encoded events, the oldest first */
    size_t writing_len;  /* bytes at its start that are in the block being written */
    size_t queue_max;    /* bytes */
    uint32_t dropped;    /* events that did not fit, and of which the queue does not tell yet */
    uint32_t dropped_clock_ms; /* of the first of them */
    uint64_t entitled_bytes;   /* of all events that needed no share */
    struct log_share shares[LOG_SHARES_N];
};

void access_log_init(struct access_log *log, struct engine *e);
/* Queues LOG_START or LOG_STOP behind all earlier events, even if the queue is full. Returns false
 * if there is no memory. */
bool access_log_add_marker(struct access_log *log, enum log_type type);
/* Queues the summaries that are due. They wait for a block, so that they never cause one. */
void access_log_add_summaries(struct access_log *log);
/* Queues the number of dropped events, if there are any and there is room again. */
void access_log_add_dropped(struct access_log *log);

/* Does nothing while the log is off. `method` is "password", "certificate" or "local". */
void access_log_login(const struct session *s, struct bytes user, const char *method, bool is_good);

/* For the command set. */
extern const struct recorder access_log_recorder;

/* SRCH-6, for a step while the log is on: records the command with the name of its subject, if some
 * key with one of these prefixes is recorded. */
void access_log_note_subject(struct call *c, struct bytes name, const struct bytes *prefixes,
                             size_t n);

#endif
