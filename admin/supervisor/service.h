// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_SERVICE_H
#define ADMIN_SUPERVISOR_SERVICE_H

/* A process that a supervisor keeps running, with pauses that grow while it ends at once. */

#include "admin/supervisor/node_words.h"

#include <limits.h>

struct service {
    int dir;
    uint32_t number; /* a node, or one of the others in node_process.h */
    bool is_leaving; /* its end is expected, and no reason for a warning or a pause */
    struct node_process process;
    char program[PATH_MAX];
    uint64_t started_at_ms, start_at_ms;
    uint32_t ended_at_once; /* in a row */
};

/* Finds its program, and takes over a process that runs. IO */
RESULT service_open(struct service *v, int dir, uint32_t number, struct explain *why);
/* Forgets it, and leaves its process running. */
void service_close(struct service *v);

/* Notes that it has ended, if so. */
void service_reap(struct service *v);
bool service_runs(const struct service *v);
/* It does not run, and its pause is over. */
bool service_is_due(const struct service *v);
void service_start(struct service *v, const struct node_words *w);
/* Does nothing unless it runs. */
void service_signal(const struct service *v, int number);

#endif
