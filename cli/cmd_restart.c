// SPDX-License-Identifier: Apache-2.0
/*
 * avocado restart: every node of a cluster on this machine ends and comes back, one after the
 * other, while it serves: for whatever a process learns only when it starts.
 */
#include "admin/supervisor/machine/machine.h"
#include "admin/upgrade/remote.h"

static int restart_all(struct roll *r)
{
    uint32_t nodes[CLUSTER_MAX];
    size_t n;
    bool good;

    /* Programs that were built anew are those to run: "measure" lets them into the policy. */
    if (!roll_check(r, "measure")) {
        return cli_fail(r->cli, r->trouble.code, r->trouble.name, "%s", r->trouble.text);
    }
    good = roll_wait_whole(r);
    n = roll_nodes(r, nodes);
    for (size_t i = 0; good && i < n; i++) {
        good = roll_node(r, nodes[i]);
    }
    if (!good) {
        return cli_fail(r->cli, r->trouble.code, r->trouble.name,
                        "%s; %d nodes are restarted, and no other is touched. See 'avocado member "
                        "list', then say 'avocado restart' again",
                        r->trouble.text, r->restarted);
    }
    if (r->cli->json) {
        cli_json_print(json_pack("{s:s,s:i}", "status", "OK", "restarted", r->restarted));
    }
    roll_tell(r, "all %d nodes are restarted; nothing was lost\n", r->restarted);
    return CLI_OK;
}

int cmd_restart(struct cli *c, int argc, char **argv)
{
    struct roll r = {.cli = c};
    struct owner owner = {0};
    struct option_spec specs[OWNER_OPTIONS + 1] = {0};
    int rest, code;

    owner_options(&owner, specs);
    if (!cli_parse(c, &(struct cli_line){"restart", specs, 0, 0}, argc, argv, &rest, &code)) {
        return code;
    }
    r.dir = owner_folder(&owner);
    if (r.dir == NULL) {
        return remote_restart(c, &owner);
    }
    if (c->cluster == NULL && machine_is_folder(r.dir)) {
        return machine_command(c, r.dir, machine_restart, NULL);
    }
    code = roll_open(&r, "restart");
    if (code == CLI_OK) {
        code = restart_all(&r);
        roll_close(&r);
    }
    return code;
}
