// SPDX-License-Identifier: Apache-2.0
/*
 * avocado restart: every node of a cluster ends and comes back, one after the other, while it
 * serves: for whatever a process learns only when it starts.
 */
#include "admin/durable.h"
#include "admin/supervisor/machine/machine.h"
#include "admin/upgrade/roll.h"
#include "cli/commands.h"
#include "os/json_field.h"
#include "os/replace.h"

#include <errno.h>
#include <stdlib.h>

/* Each node takes the setting from the policy when it starts. */
static bool make_policy_durable(struct roll *r)
{
    struct cas_link_ask ask = {"GET", "/v1/policy", NULL, CAS_LINK_TIMEOUT};
    json_t *in_force = NULL, *answer = NULL;
    struct explain why = {"out of memory"};
    enum err err = cas_link_call(&r->cas, &ask, &in_force, &why);
    const bool is_of_init = !r->is_local && r->dir != NULL && !machine_is_of_guests(r->dir);
    char *policy = err == OK ? durable_next_policy(field_text(in_force, "text"), is_of_init) : NULL;

    if (err == OK) {
        ask.method = "POST";
        ask.body = json_pack("{s:s}", "policy", policy);
        err = ask.body == NULL ? ERR_IO : cas_link_call(&r->cas, &ask, &answer, &why);
    }
    if (err == OK && r->folder.fd >= 0 &&
        !replace_file(r->folder.fd, "policy.yaml", 0600, policy, strlen(policy))) {
        cli_error("policy.yaml in %s cannot be written: %s", r->dir, strerror(errno));
    }
    free(policy);
    json_decref(in_force);
    json_decref(answer);
    if (err != OK) {
        return roll_fail(r, err == ERR_POLICY ? CLI_REFUSED : CLI_UNAVAILABLE, err_name(err),
                         "cannot make the policy durable: %s", why.text);
    }
    roll_tell(r, "the policy now says to flush each write before its reply\n");
    return true;
}

static int restart_all(struct roll *r, bool is_durable)
{
    if (!roll_check(r) || (r->is_local && !roll_prepare_local(r)) ||
        (is_durable && !make_policy_durable(r))) {
        return roll_report(r);
    }
    if (!roll_machines(r)) {
        return cli_fail(r->cli, r->trouble.code, r->trouble.name,
                        "%s; %d nodes are restarted, and no other is touched. See 'avocado member "
                        "list', then say 'avocado restart' again",
                        r->trouble.text, r->restarted);
    }
    if (r->cli->json) {
        cli_json_print(json_pack("{s:s,s:i,s:I}", "status", "OK", "restarted", r->restarted,
                                 "level", field_number(r->status, "level")));
    }
    roll_tell(r, "all %d nodes are restarted; nothing was lost\n", r->restarted);
    return CLI_OK;
}

int cmd_restart(struct cli *c, int argc, char **argv)
{
    struct roll r = {.cli = c, .folder = {.fd = -1}};
    struct owner owner = {0};
    bool is_remote, is_durable = false;
    struct option_spec specs[OWNER_OPTIONS + 2] = {
        [OWNER_OPTIONS] = FLAG_OPTION("durable", &is_durable,
                                      "make the whole cluster flush each write before its reply"),
    };
    int rest, code;

    owner_options(&owner, specs);
    if (!cli_parse(c, &(struct cli_line){"restart", specs, 0, 0}, argc, argv, &rest, &code)) {
        return code;
    }
    r.dir = owner_folder(&owner);
    r.is_for_replicas = is_durable;
    is_remote = r.dir == NULL ||
                (machine_is_of_guests(r.dir) && machine_has_node_gateways(r.dir)) ||
                (is_durable && machine_is_folder(r.dir));
    if (!is_remote && c->cluster == NULL && machine_is_folder(r.dir)) {
        return machine_command(c, r.dir, machine_restart, NULL);
    }
    code = is_remote ? roll_open_remote(&r, &owner) : roll_open_local(&r, "restart");
    code = code == CLI_OK ? restart_all(&r, is_durable) : code;
    roll_close(&r);
    return code;
}
