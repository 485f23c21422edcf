// SPDX-License-Identifier: Apache-2.0
/*
 * avocado restart: every node of a cluster ends and comes back, one after the other, while it
 * serves: for whatever a process learns only when it starts.
 */
#include "admin/supervisor/machine/machine.h"
#include "admin/upgrade/roll.h"
#include "cli/commands.h"
#include "os/json_field.h"

static int restart_all(struct roll *r)
{
    json_t *result;

    if (!roll_check(r) || (r->is_local && !roll_prepare_local(r))) {
        return roll_report(r);
    }
    if (!(r->is_local ? roll_each(r, NULL, roll_signal, NULL) : roll_machines(r))) {
        return cli_fail(r->cli, r->trouble.code, r->trouble.name,
                        "%s; %d nodes are restarted, and no other is touched. See 'avocado member "
                        "list', then say 'avocado restart' again",
                        r->trouble.text, r->restarted);
    }
    if (r->cli->json) {
        result = json_pack("{s:s,s:i}", "status", "OK", "restarted", r->restarted);
        if (!r->is_local) {
            (void)json_object_set_new(result, "level",
                                      json_integer(field_number(r->status, "level")));
        }
        cli_json_print(result);
    }
    roll_tell(r, "all %d nodes are restarted; nothing was lost\n", r->restarted);
    return CLI_OK;
}

int cmd_restart(struct cli *c, int argc, char **argv)
{
    struct roll r = {.cli = c, .folder = {.fd = -1}};
    struct owner owner = {0};
    struct option_spec specs[OWNER_OPTIONS + 1] = {0};
    bool is_remote;
    int rest, code;

    owner_options(&owner, specs);
    if (!cli_parse(c, &(struct cli_line){"restart", specs, 0, 0}, argc, argv, &rest, &code)) {
        return code;
    }
    r.dir = owner_folder(&owner);
    is_remote = r.dir == NULL || (machine_is_of_guests(r.dir) && machine_has_node_gateways(r.dir));
    if (!is_remote && c->cluster == NULL && machine_is_folder(r.dir)) {
        return machine_command(c, r.dir, machine_restart, NULL);
    }
    code = is_remote ? roll_open_remote(&r, &owner) : roll_open_local(&r, "restart");
    code = code == CLI_OK ? restart_all(&r) : code;
    roll_close(&r);
    return code;
}
