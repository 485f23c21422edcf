// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_UPGRADE_ROLL_H
#define ADMIN_UPGRADE_ROLL_H

/*
 * What `avocado restart` and `avocado upgrade` share: ending the nodes of a cluster on this machine
 * one at a time, each only while all others hold everything. The supervisor, which may be of any
 * release, starts them again. A function that returns false has described the trouble in the roll.
 */

#include "admin/cli.h"
#include "admin/cluster_dir.h"
#include "admin/supervisor/node_process.h"

struct roll {
    struct cli *cli;
    const char *dir;
    struct cluster_dir folder; /* locked: two rolls at once could end a majority */
    json_t *status;            /* the supervisor's last answer; NULL: it gave none */
    int restarted;             /* nodes */
    struct {
        int code;         /* to exit with */
        const char *name; /* for --json */
        char text[1024];
    } trouble;
};

/* Opens and locks r->dir. CLI_OK, or the exit code after a report. */
int roll_open(struct roll *r, const char *command);
void roll_close(struct roll *r);

/* Shows progress, unless the output is JSON. */
__attribute__((format(printf, 2, 3))) void roll_tell(const struct roll *r, const char *format, ...);
/* Describes the trouble; returns false. */
__attribute__((format(printf, 4, 5))) bool roll_fail(struct roll *r, int code, const char *name,
                                                     const char *format, ...);

/* Gives the supervisor an order ("status", "measure"), and checks by its answer that nodes can be
 * restarted without loss. */
bool roll_check(struct roll *r, const char *order);

/* Returns true once something is so; until then *why says what is missing. */
typedef bool (*roll_goal)(struct roll *r, void *ctx, struct explain *why);
/* Waits for the goal, with r->status kept fresh. Gives up when a majority is lost, when a process
 * that was started meanwhile ends, or when nothing has been copied for --timeout. */
bool roll_wait(struct roll *r, roll_goal goal, void *ctx);
/* Waits until the CAS calls the cluster whole and every node says that it reaches all others. */
bool roll_wait_whole(struct roll *r);

/* The nodes in r->status; returns how many. */
size_t roll_nodes(const struct roll *r, uint32_t ret[static CLUSTER_MAX]);
/* Ends a node of a whole cluster, and waits until the cluster is whole again. */
bool roll_node(struct roll *r, uint32_t node);

#endif
