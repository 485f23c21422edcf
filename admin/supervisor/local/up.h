// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_LOCAL_UP_H
#define ADMIN_SUPERVISOR_LOCAL_UP_H

/* `avocado up` and the processes that it has started: found, waited for, stopped. */

#include "admin/cas_link.h"
#include "admin/cli.h"
#include "admin/progress_wait.h"
#include "admin/supervisor/found.h"
#include "admin/supervisor/local/up_gateway.h"
#include "admin/supervisor/node_process.h"

struct up {
    struct cli *cli;
    const char *dir;
    struct found_wishes wishes;
    const char *io, *poll, *cpus, *arena_dir, *memory, *restart;
    bool accept_data_loss, in_enclave, is_foreground;
    bool has_started;       /* This command has started a supervisor. */
    char program[PATH_MAX]; /* of ours, for the supervisor */
    bool is_split;
    bool is_swappable;   /* enclave memory of some node is */
    struct explain note; /* about memory; empty: nothing */
    struct cluster_dir folder;
    struct https_line *line;   /* to the CAS */
    struct avo_client *client; /* to the nodes, while we wait for them */
    struct up_gateway gateway;
    struct progress_wait wait;
};

/* What a number's range alone cannot say. 0, or the exit code after a report. */
int up_check_wishes(struct up *u);
/* --cpus is a list, neither auto nor any. */
bool up_has_cpus(const struct up *u);
/* A new object with the options for the supervisor (up_view.h). */
json_t *up_given_options(const struct up *u);
enum err up_start_supervisor(struct up *u, struct explain *why); /* IO */
/* As up_ask_members. */
enum err up_ask_standing(struct up *u, json_t **ret, struct explain *why);
/* Two goals for a new epoch. In the second, all nodes report that they reach each other. */
bool up_have_all_joined(struct up *u, struct explain *why);
bool up_is_ready(struct up *u, struct explain *why);
/* UNAVAILABLE: a process has ended, or time is over. */
enum err up_wait(struct up *u, bool (*goal)(struct up *u, struct explain *why),
                 struct explain *why);
/* CLI_OK, or the exit code after a report: an option that was given would change nothing. */
int up_check_running(const struct up *u);
/* `what` completes "3 replicas". Returns CLI_OK. */
int up_report(const struct up *u, const char *what);
/* SIGINT and SIGTERM end the waiting. */
void up_catch_signals(const struct up *u);
bool up_is_interrupted(void);

/* Before anything is started, with or without --foreground. USAGE */
enum err up_foreground_begin(struct up *u, struct explain *why);
/* Waits for a signal if `code` is CLI_OK, then stops the cluster. Returns the exit code. */
int up_foreground_run(struct up *u, int code);

#endif
