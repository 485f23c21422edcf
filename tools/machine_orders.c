// SPDX-License-Identifier: Apache-2.0
#include "tools/machine.h"

#include "tools/json_field.h"
#include "tools/status_health.h"
#include "tools/upgrade.h"
#include "trusted/config/explain.h"

#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/pidfd.h>

enum { STOP_MS = 10000, LEAVE_MS = 90000 /* above avocadod's --leave */ };

int machine_status(struct machine *m, const void *unused)
{
    struct explain why = {{0}};
    json_t *health = NULL;
    enum err err = machine_health(m, &health, &why);
    int code;

    (void)unused;
    if (err != OK) {
        return cli_fail(m->cli, CLI_UNAVAILABLE, err_name(err),
                        "%s The nodes serve without it: 'avocado status --cluster FILE' asks them",
                        why.text);
    }
    code = status_health_show(m->cli, health);
    json_decref(health);
    return code;
}

/* A replica's data ends with it, so it is stopped only if the others are known to have it. */
static enum err check_spare(const struct machine *m, struct explain *why)
{
    json_t *health = NULL;
    struct explain silent;
    bool can;

    if (m->is_cas || node_process_peek(m->fd, machine_number(m)).state != NODE_ALIVE) {
        return OK;
    }
    can = machine_health(m, &health, &silent) == OK &&
          (!field_is(machine_in_health(m, health), "role", "voter") ||
           (field_is(health, "state", "whole") && field_number(health, "replication_factor") > 1));
    explain(why,
            "node %u keeps running, because data could end with it: %s; see 'avocado "
            "status', and 'avocado down --help'",
            machine_number(m),
            health == NULL ? "the CAS does not answer" : "the cluster cannot spare a replica now");
    json_decref(health);
    return can ? OK : ERR_POLICY;
}

static enum err stop(const struct machine *m, bool at_once, struct explain *why)
{
    const uint32_t number = machine_number(m);
    struct node_process p;

    TRY(at_once ? OK : check_spare(m, why));
    p = node_process_find(m->fd, NODE_SUPERVISOR);
    if (p.state == NODE_ALIVE) {
        (void)pidfd_send_signal(p.pidfd, at_once ? SIGINT : SIGTERM, NULL, 0);
        (void)poll(&(struct pollfd){p.pidfd, POLLIN, 0}, 1, LEAVE_MS);
        node_process_close(&p);
    }
    if (machine_is_supervised(m)) {
        explain(why, "the supervisor of %s does not end; if it runs in a container, stop that",
                m->path);
        return ERR_BUSY;
    }
    /* A supervisor that was killed has left its children running. */
    p = node_process_find(m->fd, number);
    (void)node_process_stop(m->fd, &p, &number, 1, STOP_MS);
    node_process_stop_services(m->fd, STOP_MS);
    return OK;
}

static int done(const struct machine *m, const char *text)
{
    if (m->cli->json) {
        cli_json_print(json_pack("{s:s,s:s}", "status", "OK", "what", text));
    } else {
        cli_print("%s\n", text);
    }
    return CLI_OK;
}

int machine_down(struct machine *m, const void *at_once)
{
    struct explain why = {{0}};
    enum err err = stop(m, *(const bool *)at_once, &why);

    if (err != OK) {
        return cli_fail_err(m->cli, err, why.text);
    }
    return done(m, m->is_cas
                       ? "the CAS is stopped: nodes serve on, but none can start until 'avocado "
                         "init' is given again"
                       : "this node is stopped; 'avocado join' brings it back");
}

static bool is_managed(const struct machine *m)
{
    return machine_has(m, "run/foreground") && machine_is_supervised(m);
}

int machine_restart(struct machine *m, const void *program)
{
    struct explain why = {"this machine runs with --foreground: restart its unit or container, "
                          "while 'avocado status' says whole"};
    enum err err = is_managed(m) ? ERR_USAGE : stop(m, false, &why);

    return err == OK ? machine_start(m, program) : cli_fail_err(m->cli, err, why.text);
}

/* ---- upgrades ---- */

static bool release_level(struct upgrade *u)
{
    const struct cas_link_ask ask = {"POST", "/v1/level", json_pack("{s:b}", "hold", false),
                                     MACHINE_ANSWER_MS};
    struct explain why = {{0}};
    json_t *answer = NULL;
    enum err err = cas_link_call(&u->cas, &ask, &answer, &why);

    json_decref(answer);
    return err == OK || roll_fail(&u->roll, CLI_UNAVAILABLE, err_name(err), "%s", why.text);
}

/* The setting "measured" lists the programs that the policy lets in, the newest last. It serves as
 * the journal of upgrade.h. `target` NULL: only the newest stay, and the level may rise. */
static int change_policy(struct machine *m, const struct release *target)
{
    struct upgrade u = {.roll = {.cli = m->cli, .dir = m->path, .folder = {.fd = m->fd}},
                        .journal = m->settings};
    json_t *list = json_object_get(m->settings, "measured");
    const char *newest = json_string_value(json_array_get(list, json_array_size(list) - 1));
    struct explain why = {"machine.json does not say which programs run"};
    enum err err =
        newest != NULL && found_measured_parse(newest, &u.target.measured) ? OK : ERR_MALFORMED;
    bool good;

    if (err == OK && target != NULL) {
        char *text = found_measured_format(&target->measured);

        u.target = *target;
        (void)json_array_append_new(list, json_string(text));
        free(text);
    }
    err = err == OK ? machine_link(m, "owner.key", &u.cas, &why) : err;
    if (err != OK) {
        return cli_fail_err(m->cli, err, why.text);
    }
    good = target != NULL ? upgrade_hold_level(&u) && upgrade_admit(&u)
                          : upgrade_dismiss(&u) && release_level(&u);
    cas_link_close(&u.cas);
    if (!good) {
        return cli_fail(m->cli, u.roll.trouble.code, u.roll.trouble.name, "%s",
                        u.roll.trouble.text);
    }
    return machine_save(m, &why) == OK ? CLI_OK : cli_fail_err(m->cli, ERR_IO, why.text);
}

/* The owner's step holds the level. Without that step the new programs would be refused. */
static enum err check_target(const struct machine *m, const struct release *target,
                             struct explain *why)
{
    json_t *health = NULL;
    enum err err = ERR_POLICY;

    TRY(machine_health(m, &health, why));
    if (!levels_include(target->levels, (uint32_t)field_number(health, "level"))) {
        explain(why, "release %s does not know the level of this cluster", target->version);
    } else if (!m->is_cas && !field_flag(health, "level_held")) {
        explain(why,
                "no upgrade is under way; give this command in the folder of 'avocado init' first");
    } else {
        err = OK;
    }
    json_decref(health);
    return err;
}

int machine_upgrade(struct machine *m, const void *folder)
{
    struct explain why = {"--finish is for the folder of 'avocado init'"};
    char program[PATH_MAX + 16];
    struct release target;
    enum err err;
    int code;

    if (folder == NULL) {
        code = m->is_cas ? change_policy(m, NULL) : cli_fail_err(m->cli, ERR_USAGE, why.text);
        return code == CLI_OK ? done(m, "the level rises as far as all nodes can follow") : code;
    }
    err = release_inspect(folder, false, &target, &why);
    err = err == OK ? check_target(m, &target, &why) : err;
    if (err != OK) {
        return cli_fail_err(m->cli, err, why.text);
    }
    code = m->is_cas ? change_policy(m, &target) : CLI_OK;
    if (code == CLI_OK && m->is_cas && is_managed(m)) {
        return done(m, "now restart the unit or container of the CAS with the new programs");
    }
    (void)snprintf(program, sizeof(program), "%s/avocado", target.folder);
    return code == CLI_OK ? machine_restart(m, program) : code;
}
