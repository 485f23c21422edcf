// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_LOCAL_UP_SUPERVISOR_H
#define ADMIN_SUPERVISOR_LOCAL_UP_SUPERVISOR_H

/*
 * In the folder of `avocado up`, one supervisor stands for several machines (machine.h): that of
 * the CAS, and one for each node. They have the duties that they have after `init` and `join`. When
 * the supervisor ends, the cluster serves on, and the next one takes its processes over.
 *
 *   up_supervisor.c  has a machine for each node that the CAS lists
 *   up_owner.c       does what the owner of a deployed cluster does by hand
 */

#include "admin/cluster_dir.h"
#include "admin/supervisor/machine/machine.h"

struct up_owner {
    struct cluster_dir folder;
    struct https_line *line;
    struct cas_link link; /* the last one that could be opened */
    bool is_prepared;     /* The CAS has what the command that started us wants. */
    json_t *published;    /* the answer of /v1/members from which the folder's files were written */
    struct identity_dates client;           /* of client.crt */
    uint64_t client_at_ms, client_until_ms; /* It was written; it is to be renewed. */
    unsigned hangups;                       /* as for node_log_hung_up */
};

/* Returns the exit code. `options` (taken over) are as up_supervisor_options has them. */
int up_supervise(struct cli *c, const char *dir, json_t *options);

/* A POST of `body`, which is taken over, or without one a GET. `ret` may be NULL. */
enum err up_owner_ask(struct up_owner *o, const char *path, json_t *body, json_t **ret,
                      struct explain *why);
/* Before any node starts: admits rebuilt programs, and begins an empty epoch if that is wanted.
 * UNAVAILABLE */
enum err up_owner_prepare(struct up_owner *o, struct explain *why);
/* Brings cluster.yaml, the client's files and redis-ca.crt up to date with this answer of
 * /v1/members. */
enum err up_owner_publish(struct up_owner *o, json_t *standing, struct explain *why);
/* Whether that has work to do even if the CAS has no news. */
bool up_owner_is_due(struct up_owner *o);

/* If the programs in this folder (NULL: ours) were rebuilt, the policy names them in place of the
 * former ones. The owner's other rules stay as they are. */
enum err up_admit_programs(int dir, const struct cas_link *cas, const char *programs,
                           struct explain *why);

#endif
