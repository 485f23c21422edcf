// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_SUPERVISION_H
#define ADMIN_SUPERVISOR_SUPERVISION_H

/*
 * The supervisor of `avocado up`, `init` and `join`. It owns the child processes: it notices their
 * end, makes them pause if they keep ending, passes SIGHUP on, and takes over those that an earlier
 * supervisor left. What is to run, and with which words, is decided by duties. ADR 123
 *
 * To add a child, give it a row in `specials` (node_process.c), and supervision_add a duty that
 * calls supervision_service, and then service_start if service_is_due.
 */

#include "admin/supervisor/kept_files.h"
#include "admin/supervisor/service.h"

#include <poll.h>

enum {
    SUPERVISION_SERVICES_MAX = 2 * CLUSTER_MAX + 8,
    SUPERVISION_DUTIES_MAX = 12,
};

struct supervision;

/* Called in every turn, at least twice a second. An error is logged when its text is new. */
typedef enum err (*supervision_duty)(struct supervision *v, void *ctx, struct explain *why);

struct supervision {
    int dir;      /* the folder; it stays the caller's */
    bool is_over; /* a duty sets this to end the loop */
    int lock, signals;
    struct kept_files kept;
    pid_t las_with_socket;                             /* the last LAS whose socket was seen */
    struct service services[SUPERVISION_SERVICES_MAX]; /* number 0 marks a free one */
    struct {
        supervision_duty step;
        void *ctx;
        struct explain said;
    } duties[SUPERVISION_DUTIES_MAX];
    size_t duties_n;
    int watched; /* A duty may set this descriptor, whose input then begins a turn. */
    int wait_ms;
};

/* Whether a supervisor works in this folder, in whichever PID namespace. */
bool supervision_runs(int dir);
/* After a supervisor was stopped: waits briefly until none works in this folder. BUSY */
enum err supervision_await_end(int dir, const char *path, struct explain *why);

/* Locks the folder, and takes SIGTERM, SIGINT and SIGHUP. BUSY, IO */
enum err supervision_open(int dir, struct supervision **ret, struct explain *why);
/* Leaves the children running. NULL is allowed. */
void supervision_close(struct supervision *v);

void supervision_add(struct supervision *v, supervision_duty step, void *ctx);
/* Returns the signal that asked us to end, or 0 if a duty did. */
int supervision_run(struct supervision *v);
/* Ends all children, and as node_process_stop_all the gateways first. `in_order`: replicas may then
 * wait until the others can do without them (MEM-14), unless a further signal arrives. `waiting` is
 * called in each turn of that wait. False: not in order. */
bool supervision_stop(struct supervision *v, bool in_order, void (*waiting)(void *ctx), void *ctx);

/* The child of this number (node_process.h), valid until service_close. IO: no such program. */
enum err supervision_service(struct supervision *v, uint32_t number, struct service **ret,
                             struct explain *why);

/* Brings the next turn forward. */
void supervision_wake_in(struct supervision *v, int ms);

#endif
