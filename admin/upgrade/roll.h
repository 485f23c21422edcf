// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_UPGRADE_ROLL_H
#define ADMIN_UPGRADE_ROLL_H

/*
 * The rolling restart of `avocado restart` and `avocado upgrade` (MEM-20): one node at a time, each
 * only while all others hold everything. The cluster may run any release.
 *
 *   roll.c         the sequence, for every cluster; admin/stop_rule.h says when a node may stop
 *   roll_remote.c  the CAS is asked, and passes an order on to a machine (CAS-69)
 *   roll_local.c   further checks in the folder of `avocado up`, where all processes can be seen
 *
 * A function that returns false has described the trouble in the roll.
 */

#include "admin/cluster_dir.h"
#include "admin/owner.h"
#include "admin/supervisor/node_process.h"
#include "admin/supervisor/release.h"

struct roll {
    struct cli *cli;
    const char *dir;           /* NULL: the owner has only a key */
    struct cluster_dir folder; /* local: locked, because two rolls at once could end a majority */
    struct cas_link cas;
    json_t *status;        /* as /v1/members; NULL: there was no answer */
    struct release target; /* without an id: a restart; without a folder: a bundle */
    /* Whether a member is to be restarted; NULL: all are. */
    bool (*is_due)(const struct roll *r, const json_t *member);
    bool is_for_replicas; /* Supervisors, gateways and the CAS keep running. */
    bool is_refused;      /* A goal has described the trouble, and the wait ends. */
    int restarted;        /* nodes */
    bool is_local;
    pid_t pids[3 + CLUSTER_MAX]; /* local: the processes when the wait began */
    char run[128];               /* the supervisor that is ordered to restart */
    char check[24];              /* names the check of bundles that is under way */
    uint32_t answer_ms;          /* how long a poll waits for the CAS */
    json_t *heard;               /* the answer of /v1/restart */
    struct {
        int code;         /* to exit with */
        const char *name; /* for --json */
        char text[1024];
    } trouble;
};

/* These return CLI_OK, or the exit code after a report. roll_close in any case. */
int roll_open_local(struct roll *r, const char *command);
int roll_open_remote(struct roll *r, const struct owner *o);
/* How long a roll waits for a cluster that makes no progress. */
uint64_t roll_timeout_ms(const struct cli *c);
void roll_close(struct roll *r);

/* Shows progress, unless the output is JSON. */
__attribute__((format(printf, 2, 3))) void roll_tell(const struct roll *r, const char *format, ...);
/* Describes the trouble; returns false. */
__attribute__((format(printf, 4, 5))) bool roll_fail(struct roll *r, int code, const char *name,
                                                     const char *format, ...);
/* Reports the trouble; returns the exit code. */
int roll_report(const struct roll *r);

/* Refreshes `status`; if there is no answer, *why says so. `is_first` in this wait. */
bool roll_poll(struct roll *r, bool is_first, struct explain *why);
/* The entry of a node in r->status; NULL: there is none. */
json_t *roll_member(const struct roll *r, int64_t node);
/* Refuses at once a cluster in which a restart would lose data however long one waited. */
bool roll_check(struct roll *r);

/* Returns true once something is so; until then *why says what is missing. */
typedef bool (*roll_goal)(struct roll *r, void *ctx, struct explain *why);
/* Waits for the goal, with r->status kept fresh. Gives up when a majority is lost, when a node has
 * lost keys, or when nothing has been copied for --timeout and the time that comparing the keys
 * with further voters may take. */
bool roll_wait(struct roll *r, roll_goal goal, void *ctx);
/* The goal that every member is up, has copied, and reaches all others. */
bool roll_is_whole(struct roll *r, void *unused, struct explain *why);
bool roll_wait_whole(struct roll *r);

/* Restarts the machine of this entry, if need be, and waits until it is back. */
typedef bool (*roll_restart)(struct roll *r, json_t *machine, void *ctx);
/* Calls `restart` for each of `first` (may be NULL) and then for each member, with the cluster
 * whole before and after each. */
bool roll_each(struct roll *r, const json_t *first, roll_restart restart, void *ctx);

/* Refuses if a node could not come back. `programs`: as in struct comeback. */
bool roll_check_local(struct roll *r, const char *programs);
/* Admits programs that were built anew, and then checks with those. */
bool roll_prepare_local(struct roll *r);
/* After each poll: fails if a program has ended as soon as it was started. */
bool roll_look_local(struct roll *r, bool is_first);
/* Makes every machine run r->target, or restarts it as it is. */
bool roll_machines(struct roll *r);
/* Refuses unless every machine reports that it could start the bundle r->target. */
bool roll_check_bundles(struct roll *r);
/* Waits until the CAS knows the machines' supervisors. */
bool roll_wait_machines(struct roll *r);

#endif
