// SPDX-License-Identifier: Apache-2.0
/* avocado down: stops the processes of a cluster on this machine, and only those. */
#include "admin/cas_link.h"
#include "admin/cluster_dir.h"
#include "admin/durable.h"
#include "admin/nearest.h"
#include "admin/node_report.h"
#include "admin/supervisor/machine/machine.h"
#include "admin/supervisor/node_process.h"
#include "cli/commands.h"
#include "os/clock.h"
#include "os/json_field.h"

#include <stdio.h>
#include <unistd.h>

enum { GRACE_MS = 10000, ASK_MS = 2000, ASK_PAUSE_US = 200000 };

/* Returns NULL if the CAS does not answer. */
static json_t *ask_cas(const struct cluster_dir *d)
{
    const struct cas_link_ask ask = {"GET", "/v1/health", NULL, ASK_MS};
    struct cas_link cas = {0};
    struct explain unused;
    json_t *health = NULL;

    if (node_process_peek(d->fd, NODE_CAS).state == NODE_ALIVE &&
        cas_link_open_files(d->fd, &(struct cas_link_files){NULL, "ca/ca.crt", NULL}, &cas,
                            &unused) == OK &&
        cas_link_call(&cas, &ask, &health, &unused) != OK) {
        json_decref(health);
        health = NULL;
    }
    cas_link_close(&cas);
    return health;
}

/* A node looks at its files when it is asked. Returns 0 if none reports a loss. */
static uint64_t node_without_journal(struct avo_client *client)
{
    uint64_t node = 0;

    for (size_t i = 0; i < avo_nodes(client) && node == 0; i++) {
        struct node_report r = {0};

        node_report_ask(client, i, ASK_MS, &r);
        node = field_flag(json_object_get(r.json, "disk"), "journal_lost") ? r.node : 0;
        node_report_free(&r);
    }
    return node;
}

/* DUR-35: a node that has lost its journal gets some time to write it again. */
static uint64_t await_journals(const struct cluster_dir *d, uint64_t wait_ms)
{
    const struct avo_options options = {.connect_ms = ASK_MS, .reports_only = 1};
    const uint64_t until_ms = clock_now_ms() + wait_ms;
    struct avo_client *client = NULL;
    char yaml[PATH_MAX + 16];
    struct explain unused;
    uint64_t node = 0;

    (void)snprintf(yaml, sizeof(yaml), "%s/client.yaml", d->path);
    if (avo_open(yaml, &options, &client, unused.text, sizeof(unused.text)) == AVO_OK) {
        while ((node = node_without_journal(client)) != 0 && clock_now_ms() < until_ms) {
            (void)usleep(ASK_PAUSE_US);
        }
    }
    avo_close(client);
    return node;
}

static bool has_running_node(const struct cluster_dir *d)
{
    for (uint32_t i = 0; i < d->cluster.members_n; i++) {
        if (node_process_peek(d->fd, d->cluster.members[i].node).state == NODE_ALIVE) {
            return true;
        }
    }
    return false;
}

/* Refuses to end processes that have the last copy of what should be on a disk. POLICY */
static enum err check_disks(const struct cli *c, const struct cluster_dir *d, struct explain *why)
{
    json_t *health = ask_cas(d);
    const bool is_durable =
        durable_has_disks(d->fd) ||
        durable_check_policy(&(struct durable_wishes){.is_on = true}, d->fd, why) == OK;
    const bool has_lost_state = !field_is(health, "cas_state_lost", "");
    uint64_t node = 0;

    json_decref(health);
    if (has_lost_state) {
        explain(why,
                "the files of the CAS were deleted, replaced or hidden, and it cannot write them "
                "again; log/cas.log says why");
        return ERR_POLICY;
    }
    if (is_durable && has_running_node(d)) {
        node = await_journals(d, c->timeout_ms == 0 ? GRACE_MS : c->timeout_ms);
    }
    if (node != 0) {
        explain(
            why,
            "the journal of node %llu was deleted, replaced or hidden, and is not written again "
            "yet; see log/node-%llu.log",
            (unsigned long long)node, (unsigned long long)node);
        return ERR_POLICY;
    }
    return OK;
}

static int stop(const struct cli *c, struct cluster_dir *d)
{
    const struct node_stopped s =
        node_process_stop_all(d->fd, c->timeout_ms == 0 ? GRACE_MS : c->timeout_ms);
    const unsigned alive = s.alive, dead = s.dead, killed = s.killed;

    (void)unlinkat(d->fd, "run/supervisor.sock", 0);
    (void)unlinkat(d->fd, "run/las.sock", 0);
    (void)unlinkat(d->fd, "run/gateway.lock", 0);
    if (c->json) {
        cli_json_print(json_pack("{s:s,s:i,s:i,s:i}", "status", "OK", "stopped", (int)alive,
                                 "killed", (int)killed, "lost_before", (int)dead));
    } else if (alive + dead == 0) {
        (void)printf("the cluster in %s is not running\n", d->path);
    } else {
        (void)printf("stopped %u nodes", alive);
        if (killed > 0) {
            (void)printf(" (%u had to be killed)", killed);
        }
        if (dead > 0) {
            (void)printf("; %u had ended before", dead);
        }
        (void)puts(durable_has_disks(d->fd) ? "; 'avocado up' brings the data back from their disks"
                                            : "; the data was in their memory and is gone");
    }
    return CLI_OK;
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
    if (machine_is_folder(dir)) {
        return machine_command(c, dir, machine_down, &at_once);
    }
    if (cluster_dir_probe(dir) != CLUSTER_DIR_PRESENT) {
        return cli_no_cluster(c, dir, "give its folder with --dir");
    }
    err = cluster_dir_open(dir, &d, &why);
    if (err != OK) {
        return cli_fail(c, err == ERR_AUTH ? CLI_REFUSED : CLI_UNAVAILABLE, err_name(err), "%s",
                        why.text);
    }
    if (at_once || check_disks(c, &d, &why) == OK) {
        code = stop(c, &d);
    } else {
        code = cli_fail(c, CLI_REFUSED, "POLICY",
                        "the cluster keeps running, because stopping it could lose data: %s. "
                        "--accept-data-loss stops it anyway",
                        why.text);
    }
    cluster_dir_close(&d);
    return code;
}
