// SPDX-License-Identifier: Apache-2.0
/* avocado upgrade: the options, and the order of the steps. upgrade.h has the overview. */
#include "admin/supervisor/machine/machine.h"
#include "admin/upgrade/upgrade.h"
#include "cli/commands.h"
#include "os/json_field.h"

struct wishes {
    const char *to;
    bool hold, finish, no_wait;
};

/* Reports trouble in the middle of the work, with the ways out. */
static int fail_midway(const struct upgrade *u)
{
    const struct roll *r = &u->roll;
    char dir[CLI_QUOTED_MAX];

    if (u->goes_back || !r->is_local) {
        return cli_fail(r->cli, r->trouble.code, r->trouble.name,
                        "%s. The remaining nodes were not restarted; run the same command again "
                        "to continue",
                        r->trouble.text);
    }
    return cli_fail(r->cli, r->trouble.code, r->trouble.name,
                    "%s. The remaining nodes were not restarted; run the same command again to "
                    "continue, or 'avocado upgrade --dir %s --back%s' to roll back",
                    r->trouble.text, cli_quote(r->dir, dir),
                    field_is(u->record, "from_id", "") ? " --to FORMER_PROGRAMS" : "");
}

static int conclude(struct upgrade *u, bool holds)
{
    struct roll *r = &u->roll;
    uint32_t before = u->level;

    if (!holds && !upgrade_release_level(u)) {
        return roll_report(r);
    }
    if (r->cli->json) {
        cli_json_print(json_pack("{s:s,s:i,s:i}", "status", "OK", "restarted", r->restarted,
                                 "level", (int)u->level));
    } else if (u->level > before) {
        roll_tell(r,
                  "the level has risen from %u to %u: the cluster now uses the new release's "
                  "data formats and features, and cannot be rolled back\n",
                  before, u->level);
    } else if (holds && r->target.id[0] == '\0') {
        roll_tell(r, "level %u is held until you run 'avocado upgrade --finish'\n", u->level);
    } else if (holds && r->target.levels.newest > u->level) {
        roll_tell(r,
                  "level %u is held: the cluster keeps its present data formats. Run 'avocado "
                  "upgrade --finish' to turn on the new ones%s\n",
                  u->level,
                  u->goes_back || !r->is_local ? "" : ", or 'avocado upgrade --back' to roll back");
    } else {
        roll_tell(r, "the level stays at %u: the cluster's data formats have not changed\n",
                  u->level);
    }
    return CLI_OK;
}

/* Beside a new gateway that has failed, the old one may still serve. */
static bool all_gateways_run(const json_t *status, const char *program)
{
    const json_t *m;
    size_t i;

    json_array_foreach(json_object_get(status, "members"), i, m)
    {
        const json_t *gateway = json_object_get(m, "gateway");

        if (gateway != NULL &&
            !(field_is(gateway, "state", "serving") && field_is(gateway, "program", program))) {
            return false;
        }
    }
    return true;
}

/* If the nodes run the programs beside this one, we know which the policy has to keep. */
static bool finish(struct upgrade *u)
{
    const json_t *members, *m;
    struct explain why;
    const char *program;
    size_t i;

    if (u->is_midway) {
        return roll_fail(&u->roll, CLI_REFUSED, "UNFINISHED",
                         "not all programs are exchanged yet; continue the upgrade with --to "
                         "FOLDER, or roll back with --back");
    }
    if (!upgrade_ask_level(u) || !roll_wait_whole(&u->roll)) {
        return false;
    }
    members = json_object_get(u->roll.status, "members");
    program = field_text(json_array_get(members, 0), "program");
    json_array_foreach(members, i, m)
    {
        if (!field_is(m, "program", program)) {
            return roll_fail(&u->roll, CLI_REFUSED, "UNFINISHED",
                             "the nodes run different programs; continue the upgrade with --to "
                             "FOLDER");
        }
    }
    if (found_measure(upgrade_has_enclaves(u), &u->roll.target.measured, &why) == OK &&
        strcmp(program, u->roll.target.measured.avocadod) == 0 &&
        all_gateways_run(u->roll.status, u->roll.target.measured.gateway) &&
        upgrade_list_programs(u)) {
        return upgrade_dismiss(u);
    }
    roll_tell(&u->roll, "the policy was not changed, so it still admits the same programs\n");
    return true;
}

/* The CAS of `avocado up` may be away because an earlier run was killed, or because it is the
 * program that fails. Then its exchange has to come first. */
static bool prepare_local(struct upgrade *u)
{
    struct roll *r = &u->roll;
    struct explain unused;

    roll_tell(r, "%s to release %s in %s\n", u->goes_back ? "going back" : "upgrading",
              r->target.version, r->target.folder);
    (void)roll_poll(r, true, &unused);
    return (r->status == NULL || (roll_check(r) && upgrade_ask_level(u))) && upgrade_local_aim(u) &&
           (r->status != NULL || upgrade_local_exchange(u));
}

static bool admit(struct upgrade *u)
{
    return roll_check(&u->roll) && upgrade_ask_level(u) && upgrade_check_level(u) &&
           upgrade_list_programs(u) && upgrade_hold_level(u) && upgrade_admit(u);
}

static bool exchange(struct upgrade *u)
{
    struct roll *r = &u->roll;

    return (r->is_local ? upgrade_local_exchange(u) : roll_wait_machines(r)) &&
           upgrade_hold_level(u) && roll_machines(r) && upgrade_dismiss(u) &&
           (!r->is_local || upgrade_local_end(u));
}

static void tell_result(const struct roll *r)
{
    if (r->is_local) {
        roll_tell(r, "all processes run release %s; %s\n", r->target.version,
                  r->restarted == 0 ? "no node had to be restarted" : "nothing was lost");
        return;
    }
    if (r->restarted == 0) {
        roll_tell(r,
                  "no node was restarted: their programs are identical to those in %s, and "
                  "they keep running from their present folders\n",
                  r->target.folder);
    }
    roll_tell(r,
              "all nodes run release %s; make sure that the machines also start the "
              "programs in %s after a reboot\n",
              r->target.version, r->target.folder);
}

static int run(struct upgrade *u, const struct wishes *w)
{
    struct roll *r = &u->roll;

    if (w->to == NULL && !u->goes_back) {
        return (w->hold ? upgrade_set_hold(u, true) : finish(u)) ? conclude(u, w->hold)
                                                                 : roll_report(r);
    }
    if (r->is_local ? !upgrade_local_plan(u, w->to)
                    : !upgrade_inspect(u, w->to, false, &r->target)) {
        return roll_report(r);
    }
    if (r->is_local && !prepare_local(u)) {
        return fail_midway(u);
    }
    if (!admit(u)) {
        return roll_report(r);
    }
    if (w->no_wait) {
        roll_tell(r, "now restart one machine at a time; before each, wait until 'avocado status' "
                     "says whole\n");
        return conclude(u, true);
    }
    if (!exchange(u)) {
        return fail_midway(u);
    }
    tell_result(r);
    return conclude(u, w->hold || u->goes_back);
}

/* Without the owner's key, a machine's folder stands for that machine alone. */
static int run_elsewhere(struct upgrade *u, const struct owner *o, const struct wishes *w)
{
    struct roll *r = &u->roll;

    if (u->goes_back && w->to == NULL) {
        return cli_fail(r->cli, CLI_USAGE, "USAGE",
                        "on several machines, name the former programs with --back --to FOLDER");
    }
    if (w->to != NULL && !w->no_wait && r->dir != NULL && machine_is_of_guests(r->dir) &&
        machine_has_node_gateways(r->dir)) {
        return cli_fail(r->cli, CLI_REFUSED, "POLICY",
                        "this cluster admits programs by a list of measurements, and not by a "
                        "folder; use 'avocado owner upgrade LIST'");
    }
    if (r->dir == NULL || cluster_dir_probe(r->dir) == CLUSTER_DIR_PRESENT) {
        int code = roll_open_remote(r, o);

        return code == CLI_OK ? run(u, w) : code;
    }
    return w->finish || w->hold || w->no_wait
               ? cli_fail(r->cli, CLI_USAGE, "USAGE",
                          "--hold, --finish and --no-wait take the folder of 'avocado init', or "
                          "--owner-key")
               : machine_command(r->cli, r->dir, machine_upgrade, w->to);
}

int cmd_upgrade(struct cli *c, int argc, char **argv)
{
    struct upgrade u = {.roll = {.cli = c, .folder = {.fd = -1}}, .lifts_defaults = true};
    struct wishes w = {0};
    struct owner owner = {0};
    struct option_spec specs[] = {
        [OWNER_OPTIONS] = TEXT_OPTION("to", "FOLDER", &w.to, "folder with the new programs"),
        FLAG_OPTION("hold", &w.hold,
                    "keep the current format level, so that you can still roll back"),
        FLAG_OPTION("back", &u.goes_back,
                    "return to the previous programs; not possible once the format level has "
                    "been raised"),
        FLAG_OPTION("finish", &w.finish, "raise the format level after --hold"),
        FLAG_OPTION("no-wait", &w.no_wait,
                    "on several machines: only let the new programs join and keep the format "
                    "level; you then restart the machines yourself"),
        {0},
    };
    bool is_elsewhere;
    int rest, code;

    owner_options(&owner, specs);
    if (!cli_parse(c, &(struct cli_line){"upgrade", specs, 0, 0}, argc, argv, &rest, &code)) {
        return code;
    }
    u.roll.dir = owner_folder(&owner);
    is_elsewhere = u.roll.dir == NULL || (c->cluster == NULL && machine_is_folder(u.roll.dir));
    if (w.finish == (w.to != NULL || u.goes_back || w.hold) || (w.finish && w.no_wait)) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "give one of --to FOLDER, --back and --finish; see avocado upgrade "
                        "--help");
    }
    if (is_elsewhere) {
        code = run_elsewhere(&u, &owner, &w);
    } else if (w.no_wait) {
        code = cli_fail(c, CLI_USAGE, "USAGE", "--no-wait is for clusters of several machines");
    } else if ((code = roll_open_local(&u.roll, "upgrade")) == CLI_OK) {
        code = upgrade_local_open(&u) ? run(&u, &w) : roll_report(&u.roll);
    }
    json_decref(u.record);
    json_decref(u.admitted);
    roll_close(&u.roll);
    return code;
}
