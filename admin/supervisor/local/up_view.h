// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_LOCAL_UP_VIEW_H
#define ADMIN_SUPERVISOR_LOCAL_UP_VIEW_H

/* What commands in the folder of `avocado up` know beyond the CAS: all processes are here. */

#include "admin/cas_link.h"
#include "admin/supervisor/node_process.h"
#include "client/avocado.h"
#include "trusted/config/explain.h"

#include <limits.h>

/* The options that the supervisor passes on to its machines, with their defaults. */
enum { UP_OPTIONS = 6 };
extern const struct up_option {
    const char *word, *otherwise;
} up_options[UP_OPTIONS];

/* A new object with those that the supervisor was given, by their names without dashes. NULL: none
 * runs. */
json_t *up_supervisor_options(int dir);
/* The folder of its programs, and whether its own is still there. "" if none runs. */
bool up_supervisor_programs(int dir, char ret[static PATH_MAX]);
/* Starts `program` as the supervisor of the folder `dir`, whose path is `path`. IO */
enum err up_launch_supervisor(int dir, const char *path, const char *program, const json_t *options,
                              struct node_process *ret, struct explain *why);

/* Sends a request whose answer is that of /v1/members. The result also shows the ends of processes
 * that the CAS has yet to hear of, and is not "whole" before the folder's files are up to date.
 * UNAVAILABLE also if the folder has no supervisor. */
enum err up_ask_members(const char *path, const struct cas_link *cas,
                        const struct cas_link_ask *ask, json_t **ret, struct explain *why);
/* Before a loss is accepted: tells the CAS of those ends, which --restart no leaves untold. */
enum err up_report_ends(const char *path, const struct cas_link *cas, struct explain *why);

struct up_reports {
    bool serves;            /* Some node sees a majority. */
    bool is_swappable;      /* as node_report_is_swappable, of some node */
    struct explain trouble; /* Empty if every node answers and reaches all others. */
};
/* Asks the nodes themselves, and enters their figures in `standing`, which may be NULL. */
struct up_reports up_ask_nodes(const char *path, json_t *standing);
/* The same over *client, which it opens if that is NULL. The caller closes it. */
struct up_reports up_ask_nodes_again(const char *path, struct avo_client **client,
                                     json_t *standing);

#endif
