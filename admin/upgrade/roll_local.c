// SPDX-License-Identifier: Apache-2.0
/* How a rolling restart sees and restarts the nodes of `avocado up`. */
#include "admin/supervisor/comeback.h"
#include "admin/supervisor/enclave.h"
#include "admin/supervisor/supervisor_call.h"
#include "admin/upgrade/roll.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <inttypes.h>
#include <libgen.h>
#include <signal.h>
#include <sys/pidfd.h>
#include <unistd.h>

enum { PAUSE_MS = 50, OPEN_TRIES = 5, ANSWER_MS = 2000 };

/* A program that ends as soon as it is started would be started again for ever. */
static bool check_processes(struct roll *r, bool is_first)
{
    const uint32_t services[] = {NODE_SUPERVISOR, NODE_CAS, NODE_LAS};
    struct explain why;

    for (uint32_t i = 0; i < 3 + r->folder.cluster.members_n; i++) {
        uint32_t node = i < 3 ? services[i] : r->folder.cluster.members[i - 3].node;
        pid_t pid = node_process_peek(r->folder.fd, node).pid;

        if (is_first) { /* Nobody starts the supervisor again, so its first end counts already. */
            r->pids[i] = node == NODE_SUPERVISOR ? 0 : pid;
        } else if (pid != r->pids[i] && node_process_has_failed(r->folder.fd, node, &why)) {
            return roll_fail(r, CLI_UNAVAILABLE, "UNAVAILABLE", "%s", why.text);
        }
    }
    return true;
}

static bool poll_supervisor(struct roll *r, bool is_first, struct explain *why)
{
    json_decref(r->status);
    r->status = supervisor_call(r->folder.fd, json_pack("{s:s}", "do", "status"));
    if (r->status == NULL) {
        supervisor_explain_silence(r->folder.fd, r->dir, why);
    } else if (!field_is(r->status, "status", "OK")) {
        explain(why, "%s", field_text(r->status, "why"));
        json_decref(r->status);
        r->status = NULL;
    }
    return check_processes(r, is_first);
}

int roll_open_local(struct roll *r, const char *command)
{
    struct explain why = {{0}};
    enum err err;

    if (r->cli->cluster != NULL) {
        return cli_fail(r->cli, CLI_USAGE, "USAGE", "%s takes --dir, or --cluster with --owner-key",
                        command);
    }
    if (cluster_dir_probe(r->dir) != CLUSTER_DIR_PRESENT) {
        return cli_no_cluster(r->cli, r->dir, "give its folder with --dir");
    }
    /* The supervisor may be just between replacing the configuration and its signature. */
    for (int i = 1; (err = cluster_dir_open(r->dir, &r->folder, &why)) != OK && i < OPEN_TRIES;
         i++) {
        (void)usleep(PAUSE_MS * 1000);
    }
    r->is_local = true;
    r->poll = poll_supervisor;
    err = err == OK ? cas_link_open(r->folder.fd, &r->cas, &why) : err;
    err = err == OK ? cas_link_refuse_rollbacks(&r->cas, r->dir, &why) : err;
    if (err != OK) {
        return cli_fail(r->cli, err == ERR_AUTH ? CLI_REFUSED : CLI_UNAVAILABLE, err_name(err),
                        "%s", why.text);
    }
    return CLI_OK;
}

bool roll_check_local(struct roll *r, const char *programs)
{
    const struct cas_link_ask ask = {"GET", "/v1/members", NULL, ANSWER_MS};
    const struct comeback c = {.dir = r->folder.fd,
                               .programs = programs,
                               .node = r->folder.cluster.members[0].node,
                               .nodes_n = r->folder.cluster.members_n,
                               .in_enclave = enclave_is_chosen(r->folder.fd),
                               .shows_software = true};
    struct explain why = {{0}};
    json_t *health = NULL;
    enum err err;

    (void)cas_link_call(&r->cas, &ask, &health, &why); /* The roll waits for a CAS that is away. */
    err = comeback_check(&c, health, &why);
    json_decref(health);
    return err == OK || roll_fail(r, CLI_REFUSED, "POLICY", "%s", why.text);
}

bool roll_prepare_local(struct roll *r)
{
    char link[64], program[PATH_MAX] = "";

    json_decref(supervisor_call(r->folder.fd, json_pack("{s:s}", "do", "measure")));
    (void)snprintf(link, sizeof(link), "/proc/%d/exe",
                   (int)node_process_peek(r->folder.fd, NODE_SUPERVISOR).pid);
    return roll_check_local(r, readlink(link, program, sizeof(program) - 1) > 0 ? dirname(program)
                                                                                : NULL);
}

static bool is_replaced(struct roll *r, void *former, struct explain *why)
{
    int64_t node = field_number(former, "node");

    explain(why, "node %" PRId64 " has not ended yet", node);
    return field_number(roll_member(r, node), "incarnation") !=
               field_number(former, "incarnation") &&
           roll_is_whole(r, NULL, why);
}

bool roll_signal(struct roll *r, json_t *member, void *unused)
{
    uint32_t node = (uint32_t)field_number(member, "node");
    struct node_process p = node_process_find(r->folder.fd, node);
    json_t *former = json_deep_copy(roll_member(r, node));
    uint64_t began_ms = clock_now_ms();
    bool is_back;

    (void)unused;
    roll_tell(r, "node %u ends ...", node);
    if (p.state == NODE_ALIVE) {
        (void)pidfd_send_signal(p.pidfd, SIGTERM, NULL, 0);
    }
    node_process_close(&p);
    is_back = roll_wait(r, is_replaced, former);
    json_decref(former);
    if (!is_back) {
        roll_tell(r, "\n");
        return false;
    }
    r->restarted++;
    roll_tell(r, " is back after %.1f s, with %" PRId64 " keys\n",
              (double)(clock_now_ms() - began_ms) / 1000,
              field_number(roll_member(r, node), "keys"));
    return true;
}
