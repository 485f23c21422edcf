// SPDX-License-Identifier: Apache-2.0
/* What a rolling restart checks in the folder of `avocado up`. */
#include "admin/supervisor/comeback.h"
#include "admin/supervisor/enclave.h"
#include "admin/supervisor/local/up_supervisor.h"
#include "admin/supervisor/local/up_view.h"
#include "admin/upgrade/roll.h"
#include "trusted/config/explain.h"

#include <sys/stat.h>
#include <unistd.h>

enum { PAUSE_MS = 50, OPEN_TRIES = 5, ANSWER_MS = 2000 };

/* A program that ends as soon as it is started would be started again for ever. */
bool roll_look_local(struct roll *r, bool is_first)
{
    const uint32_t services[] = {NODE_SUPERVISOR, NODE_CAS, NODE_LAS};
    struct explain why;

    if (is_first) { /* The supervisor then asks the CAS for orders at once. */
        (void)utimensat(r->folder.fd, "cas", NULL, 0);
    }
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
    r->is_local = r->is_for_replicas = true;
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
    char programs[PATH_MAX];
    struct explain unused; /* The check says what the policy does not admit. */

    (void)up_supervisor_programs(r->folder.fd, programs);
    if (programs[0] == '\0') {
        return roll_check_local(r, NULL);
    }
    (void)up_admit_programs(r->folder.fd, &r->cas, programs, &unused);
    return roll_check_local(r, programs);
}
