// SPDX-License-Identifier: Apache-2.0
/* Whether a machine does its part, for systemd (Type=notify) and for probes (`avocado ready`). */
#include "admin/nearest.h"
#include "admin/supervisor/machine/machine.h"

#include "os/json_field.h"
#include "os/notify.h"
#include "trusted/config/explain.h"

/* A rolling restart goes on when this says yes. So a node without a vote is ready only while the
 * cluster is whole without it, and no node is ready without the CAS, which the next one needs. */
static bool is_ready(const struct machine *m, struct explain *why)
{
    /* This comes first: until our replica is started, the CAS may speak of the one before. */
    bool runs = node_process_peek(m->fd, machine_number(m)).state == NODE_ALIVE;
    json_t *health = NULL;
    const json_t *node;
    bool ready;

    if (m->is_cas && runs && !machine_has(m, "cas/founded")) {
        explain(why, "this machine's CAS is still being set up, and lets nobody join yet");
        return false;
    }
    if (machine_health(m, &health, why) != OK) {
        return false;
    }
    node = machine_in_health(m, health);
    ready = runs && ((m->is_cas && machine_seat(m, health) != NULL) || field_flag(node, "ready") ||
                     (field_flag(node, "live") && !field_flag(node, "copying") &&
                      !field_is(node, "role", "voter") && field_is(health, "state", "whole")));
    explain(why, "this machine's %s %s; the cluster is %s: %s", m->is_cas ? "CAS" : "node",
            !runs                         ? "does not run"
            : field_flag(node, "copying") ? "copies"
                                          : "may not vote",
            field_text(health, "state"), field_text(health, "advice"));
    json_decref(health);
    return ready;
}

RESULT machine_notify(struct supervision *v, void *machine, struct explain *why)
{
    struct machine *m = machine;

    (void)v;
    if (m->is_notified || (m->is_cas && !m->is_announced)) {
        return OK;
    }
    m->is_notified = is_ready(m, why);
    notify_status(m->is_notified ? "" : why->text);
    if (m->is_notified) {
        notify_ready();
    }
    return OK;
}

static int tell(struct machine *m, const void *unused)
{
    struct explain why = {{0}};

    (void)unused;
    if (!is_ready(m, &why)) {
        return cli_fail(m->cli, CLI_UNAVAILABLE, "NOT_READY", "%s", why.text);
    }
    (void)puts(m->cli->json ? "{\"status\":\"OK\"}" : "ready");
    return CLI_OK;
}

int cmd_ready(struct cli *c, int argc, char **argv)
{
    const char *dir = cli_nearest_dir();
    const struct option_spec specs[] = {
        TEXT_OPTION("dir", "D", &dir, "folder of 'init' or 'join' (default ./avocado-data)"),
        {0},
    };
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"ready", specs, 0, 0}, argc, argv, &rest, &code)) {
        return code;
    }
    return machine_is_folder(dir)
               ? machine_command(c, dir, tell, NULL)
               : cli_no_cluster(c, dir, "give the --dir of 'avocado init' or 'avocado join'");
}
