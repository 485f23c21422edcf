// SPDX-License-Identifier: Apache-2.0
/* avocado down: stops the processes of a cluster on this machine, and only those. */
#include "admin/cluster_dir.h"
#include "admin/durable.h"
#include "admin/nearest.h"
#include "admin/supervisor/comeback_data.h"
#include "admin/supervisor/enclave.h"
#include "admin/supervisor/folder_copy.h"
#include "admin/supervisor/found.h"
#include "admin/supervisor/machine/machine.h"
#include "admin/supervisor/node_process.h"
#include "cli/commands.h"
#include "os/slurp.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { GRACE_MS = 10000, MEASURED_MAX = 4096, OPEN_TRIES = 10, OPEN_PAUSE_US = 200000 };

/* `avocado up` adds programs that were built or installed since the last start to the policy. */
static bool has_new_programs(int dir)
{
    char former[MEASURED_MAX], *text = NULL;
    struct found_measured now;
    struct explain unused;
    bool has;

    if (slurp_into(dir, "measured", former, sizeof(former)) > 0 &&
        found_measure(enclave_is_chosen(dir), &now, &unused) == OK) {
        text = found_measured_format(&now);
    }
    has = text != NULL && strcmp(text, former) != 0;
    free(text);
    return has;
}

static enum err check_data(const struct cli *c, const struct cluster_dir *d, struct explain *why)
{
    char yaml[PATH_MAX + 16], own[PATH_MAX];
    const bool knows_programs =
        durable_has_disks(d->fd) && release_own_folder(own) && !has_new_programs(d->fd);
    const struct comeback start = {.dir = d->fd,
                                   .programs = knows_programs ? own : NULL,
                                   .node = d->cluster.members[0].node,
                                   .nodes_n = d->cluster.members_n,
                                   .in_enclave = enclave_is_chosen(d->fd),
                                   .shows_software = true};
    const struct comeback_data data = {
        .dir = d->fd, .client_yaml = yaml, .start = &start, .wait_ms = c->timeout_ms};

    (void)snprintf(yaml, sizeof(yaml), "%s/client.yaml", d->path);
    return comeback_check_data(&data, why);
}

static int stop(const struct cli *c, struct cluster_dir *d)
{
    struct explain why = {{0}};
    struct node_stopped s;

    node_process_stop(d->fd, NODE_SUPERVISOR, GRACE_MS);
    if (supervision_await_end(d->fd, d->path, &why) != OK) {
        return cli_fail_err(c, ERR_BUSY, why.text);
    }
    s = node_process_stop_all(d->fd, c->timeout_ms == 0 ? GRACE_MS : c->timeout_ms);
    (void)unlinkat(d->fd, "run/las.sock", 0);
    (void)unlinkat(d->fd, "run/gateway.lock", 0);
    if (c->json) {
        cli_json_print(json_pack("{s:s,s:i,s:i,s:i}", "status", "OK", "stopped", (int)s.alive,
                                 "killed", (int)s.killed, "lost_before", (int)s.dead));
    } else if (s.alive + s.dead == 0) {
        (void)printf("the cluster in %s is not running\n", d->path);
    } else {
        (void)printf("stopped %u nodes", s.alive);
        if (s.killed > 0) {
            (void)printf(" (%u had to be killed)", s.killed);
        }
        if (s.dead > 0) {
            (void)printf("; %u had ended before", s.dead);
        }
        (void)puts(durable_has_disks(d->fd) ? "; 'avocado up' brings the data back from their disks"
                                            : "; the data was in their memory and is gone");
    }
    return CLI_OK;
}

/* Nothing runs in a copy, so it is already as `down` would leave it. */
static int report_copy(const struct cli *c, const char *dir)
{
    if (c->json) {
        cli_json_print(json_pack("{s:s,s:i,s:i,s:i,s:s}", "status", "OK", "stopped", 0, "killed", 0,
                                 "lost_before", 0, "what", "this folder is a copy"));
    } else {
        (void)printf("the cluster in %s is not running: this folder is a copy, and its original "
                     "was left running\n",
                     dir);
    }
    return CLI_OK;
}

/* Processes are stopped without the configuration, so a damaged one need not prevent that. */
static enum err open_folder(const char *dir, bool at_once, struct cluster_dir *ret,
                            struct explain *why)
{
    enum err err = cluster_dir_open(dir, ret, why);

    /* A supervisor writes deleted files again in its next turn. */
    for (int i = 0; i < OPEN_TRIES && err != OK && err != ERR_BUSY && folder_is_in_use(dir); i++) {
        (void)usleep(OPEN_PAUSE_US);
        err = cluster_dir_open(dir, ret, why);
    }
    if (err == OK || err == ERR_BUSY || !at_once) {
        return err;
    }
    *ret = (struct cluster_dir){.fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    (void)snprintf(ret->path, sizeof(ret->path), "%s", dir);
    return ret->fd >= 0 ? OK : err;
}

int cmd_down(struct cli *c, int argc, char **argv)
{
    const char *dir = cli_nearest_dir();
    bool at_once = false;
    const struct option_spec specs[] = {
        TEXT_OPTION("dir", "D", &dir, "folder of the cluster (default ./avocado-data)"),
        FLAG_OPTION("accept-data-loss", &at_once, "stop at once, even if that loses data"),
        {0},
    };
    struct explain why = {{0}};
    struct cluster_dir d;
    enum err err;
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"down", specs, 0, 0}, argc, argv, &rest, &code)) {
        return code;
    }
    if (c->cluster != NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE", "down takes --dir, not --cluster");
    }
    if (folder_is_copy(dir)) {
        return report_copy(c, dir);
    }
    if (machine_is_folder(dir)) {
        return machine_command(c, dir, machine_down, &at_once);
    }
    if (cluster_dir_probe(dir) != CLUSTER_DIR_PRESENT && !folder_is_in_use(dir)) {
        return cli_no_cluster(c, dir, "give its folder with --dir");
    }
    err = open_folder(dir, at_once, &d, &why);
    if (err != OK) {
        return cli_fail(c, err == ERR_AUTH ? CLI_REFUSED : CLI_UNAVAILABLE, err_name(err), "%s%s",
                        why.text, err == ERR_BUSY ? "" : ". --accept-data-loss stops it anyway");
    }
    if (at_once || check_data(c, &d, &why) == OK) {
        code = stop(c, &d);
    } else {
        code =
            cli_fail(c, CLI_REFUSED, "POLICY", "%s. --accept-data-loss stops it anyway", why.text);
    }
    cluster_dir_close(&d);
    return code;
}
