// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_SERVER_ACCESS_LOG_H
#define GATEWAY_COMMANDS_SERVER_ACCESS_LOG_H

/*
 * LOG-4: turns logins and commands into events of the access log, and queues them. The server
 * writes the queue to the store (server/log_writer.c). Pure.
 *
 * A command is recorded when its reply leaves, by the gateway that has its connection. What it does
 * while it is evaluated, as a script does, is kept with the call until then.
 */

#include "gateway/engine/hooks.h"
#include "gateway/objects/log_block.h"

struct access_log {
    struct access keys; /* as in struct access_log_settings */
    /* Whether a user has this name. Any other name in a failed login may be a password. */
    bool (*is_user)(void *server, struct bytes name);
    void *server;

    struct memory memory;
    struct buffer queue; /* encoded events, the oldest first */
    size_t queue_max;    /* bytes */
    uint32_t dropped;    /* events that did not fit, and of which the queue does not tell yet */
    uint32_t dropped_clock_ms; /* of the first of them */
};

void access_log_init(struct access_log *log, struct engine *e);
/* Queues an event that has its clock, or counts it as dropped. */
void access_log_add(struct access_log *log, struct engine *e, const struct log_event *v);
/* Queues the number of dropped events, if there are any and there is room again. */
void access_log_add_dropped(struct access_log *log);

/* Does nothing while the log is off. `method` is "password", "certificate" or "local". */
void access_log_login(const struct session *s, struct bytes user, const char *method, bool is_good);

/* For the command set. */
extern const struct recorder access_log_recorder;

#endif
