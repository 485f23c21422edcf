// SPDX-License-Identifier: Apache-2.0
/*
 * Under `--foreground`, a service manager watches only the node's supervisor. That one
 * therefore starts and stops the supervisor of the machine's member of the CAS.
 */
#include "admin/supervisor/machine/machine.h"

#include "os/clock.h"
#include "os/log.h"

enum { RESTART_MS = 5000, STOP_MS = 15000 };

bool machine_has_member(const struct machine *node)
{
    return machine_has(node, MACHINE_MEMBER_FOLDER "/cas/founded") &&
           !machine_has(node, MACHINE_MEMBER_FOLDER "/cas/cas.db.removed");
}

/* Returns CLI_OK without calling `run` if the machine has no member. */
static int with_member(const struct machine *node, int (*run)(struct machine *m, const void *arg),
                       const void *arg)
{
    char path[PATH_MAX + sizeof(MACHINE_MEMBER_FOLDER)];

    if (!node->is_foreground || !machine_has(node, MACHINE_KEEPS_MEMBER) ||
        !machine_has_member(node)) {
        return CLI_OK;
    }
    (void)snprintf(path, sizeof(path), "%s/" MACHINE_MEMBER_FOLDER, node->path);
    return machine_command(node->cli, path, run, arg);
}

static int start(struct machine *member, const void *unused)
{
    struct node_process supervisor = {.pidfd = -1};
    struct explain why = {{0}};

    (void)unused;
    /* A supervisor gives up its lock for a moment when it restarts itself. */
    if (machine_is_supervised(member) ||
        node_process_peek(member->fd, NODE_SUPERVISOR).state == NODE_ALIVE) {
        return CLI_OK;
    }
    member->is_foreground = true;
    if (machine_write(member, "run/foreground", "", 0, &why) != OK ||
        machine_launch(member, NULL, &supervisor, &why) != OK) {
        node_log("error", "cannot start this machine's member of the CAS: %s", why.text);
        return CLI_UNAVAILABLE;
    }
    node_process_close(&supervisor);
    return CLI_OK;
}

enum err machine_member_step(struct supervision *v, void *machine, struct explain *why)
{
    struct machine *m = machine;

    (void)v;
    (void)why;
    if (clock_now_ms() >= m->member_at_ms) {
        m->member_at_ms = clock_now_ms() + RESTART_MS;
        (void)with_member(m, start, NULL);
    }
    return OK;
}

static int probe(struct machine *member, const void *unused)
{
    (void)unused;
    return machine_is_ready(member, &(struct explain){{0}}) ? CLI_OK : CLI_UNAVAILABLE;
}

bool machine_member_is_ready(const struct machine *m, struct explain *why)
{
    if (with_member(m, probe, NULL) != CLI_OK) {
        explain(why, "this machine's member of the CAS has not joined the others");
        return false;
    }
    return true;
}

static int stop(struct machine *member, const void *unused)
{
    (void)unused;
    node_process_stop(member->fd, NODE_SUPERVISOR, STOP_MS);
    (void)node_process_stop_all(member->fd, STOP_MS);
    return CLI_OK;
}

void machine_member_stop(const struct machine *m)
{
    (void)with_member(m, stop, NULL);
}
