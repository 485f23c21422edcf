// SPDX-License-Identifier: Apache-2.0
/* avocado upgrade: the options, and the order of the steps. upgrade.h has the overview. */
#include "admin/supervisor/machine/machine.h"
#include "admin/upgrade/remote.h"
#include "os/json_field.h"

struct wishes {
    const char *to;
    bool hold, finish, no_wait;
};

static int fail(const struct upgrade *u)
{
    const struct roll *r = &u->roll;

    return cli_fail(r->cli, r->trouble.code, r->trouble.name, "%s", r->trouble.text);
}

/* The same in the middle of the work, with the ways out. */
static int fail_midway(const struct upgrade *u)
{
    const struct roll *r = &u->roll;
    char dir[CLI_QUOTED_MAX];

    if (u->goes_back) {
        return cli_fail(r->cli, r->trouble.code, r->trouble.name,
                        "%s. No other node is touched; the same command goes on", r->trouble.text);
    }
    return cli_fail(r->cli, r->trouble.code, r->trouble.name,
                    "%s. No other node is touched; the same command goes on, and 'avocado upgrade "
                    "--dir %s --back%s' goes back",
                    r->trouble.text, cli_quote(r->dir, dir),
                    field_is(u->journal, "from_id", "") ? " --to FORMER_PROGRAMS" : "");
}

static bool inspect_target(struct upgrade *u, const char *folder)
{
    struct explain why = {{0}};

    return release_inspect(folder, upgrade_needs_hostd(u), &u->target, &why) == OK ||
           roll_fail(&u->roll, CLI_USAGE, "USAGE", "%s", why.text);
}

static bool plan_back(struct upgrade *u, const char *to)
{
    const char *from = field_text(u->journal, "from");

    if (u->journal == NULL) {
        return roll_fail(&u->roll, CLI_USAGE, "USAGE",
                         "no upgrade of the cluster in %s is on record; name the programs that are "
                         "to run with --to FOLDER, without --back",
                         u->roll.dir);
    }
    if (to != NULL) {
        return inspect_target(u, to);
    }
    return (inspect_target(u, from) && field_is(u->journal, "from_id", u->target.id)) ||
           roll_fail(&u->roll, CLI_USAGE, "USAGE",
                     "the former programs are no longer in %s; say where they are with --back --to "
                     "FOLDER",
                     from);
}

/* An upgrade that is unfinished goes on, towards whatever programs; so does one that is repeated.
 * Either way --back still leads to where it began. */
static bool plan_forward(struct upgrade *u, const char *to)
{
    if (!inspect_target(u, to)) {
        return false;
    }
    if (u->journal != NULL &&
        (!field_flag(u->journal, "done") || field_is(u->journal, "to_id", u->target.id))) {
        return true;
    }
    return upgrade_journal_begin(u) && upgrade_ask_level(u) &&
           (!upgrade_needs_hostd(u) || inspect_target(u, to)) && upgrade_check_level(u) &&
           roll_wait_whole(&u->roll);
}

/* The CAS may be away because an earlier run was killed, or because it is the program that fails.
 * So it is told both before its exchange, if it answers, and after. */
static bool exchange(struct upgrade *u, bool cas_answers)
{
    return upgrade_journal_aim(u) &&
           (!cas_answers || (upgrade_hold_level(u) && upgrade_admit(u))) && upgrade_services(u) &&
           upgrade_hold_level(u) && upgrade_admit(u) && upgrade_nodes(u) && upgrade_dismiss(u) &&
           upgrade_journal_set(u, "done", json_true());
}

static int conclude(struct upgrade *u, bool holds)
{
    struct roll *r = &u->roll;
    uint32_t before = u->level;

    if (!holds && !upgrade_release_level(u)) {
        return fail(u);
    }
    if (r->cli->json) {
        cli_json_print(json_pack("{s:s,s:i,s:i}", "status", "OK", "restarted", r->restarted,
                                 "level", (int)u->level));
    } else if (u->level > before) {
        roll_tell(r, "the level has risen from %u to %u\n", before, u->level);
    } else if (holds && u->target.levels.newest > u->level) {
        roll_tell(r, "level %u is held: --finish lets it rise%s\n", u->level,
                  u->goes_back ? "" : ", --back goes back");
    } else {
        roll_tell(r, "the level stays at %u\n", u->level);
    }
    return CLI_OK;
}

static int finish(struct upgrade *u)
{
    if (u->journal != NULL && !field_flag(u->journal, "done")) {
        return cli_fail(u->roll.cli, CLI_REFUSED, "UNFINISHED",
                        "not all programs are exchanged yet; go on with --to FOLDER, or --back");
    }
    return upgrade_ask_level(u) ? conclude(u, false) : fail(u);
}

static bool some_node_runs(struct roll *r)
{
    for (uint32_t i = 0; i < r->folder.cluster.members_n; i++) {
        if (node_process_peek(r->folder.fd, r->folder.cluster.members[i].node).state ==
            NODE_ALIVE) {
            return true;
        }
    }
    return roll_fail(r, CLI_UNAVAILABLE, "UNAVAILABLE",
                     "the cluster in %s is not running, so there is no data to keep; start it with "
                     "'avocado up' of the release that you want",
                     r->dir);
}

static int run(struct upgrade *u, const struct wishes *w)
{
    struct roll *r = &u->roll;
    struct explain why = {{0}};
    bool cas_answers;

    if (!some_node_runs(r) || !upgrade_journal_load(u)) {
        return fail(u);
    }
    if (cas_link_open(r->folder.fd, &u->cas, &why) != OK) {
        return cli_fail(r->cli, CLI_UNAVAILABLE, "UNAVAILABLE", "%s", why.text);
    }
    u->level = r->folder.cluster.level;
    if (w->finish) {
        return finish(u);
    }
    if (!(u->goes_back ? plan_back(u, w->to) : plan_forward(u, w->to))) {
        return fail(u);
    }
    cas_answers = upgrade_ask_level(u);
    if (!upgrade_check_level(u)) {
        return fail(u);
    }
    roll_tell(r, "%s to release %s in %s\n", u->goes_back ? "going back" : "upgrading",
              u->target.version, u->target.folder);
    if (!exchange(u, cas_answers)) {
        return fail_midway(u);
    }
    roll_tell(r, "all processes run release %s; nothing was lost\n", u->target.version);
    return conclude(u, w->hold || u->goes_back);
}

/* Without the owner's key, a machine's folder stands for that machine alone. */
static int run_elsewhere(struct cli *c, const struct owner *o, const struct wishes *w,
                         bool goes_back)
{
    const char *dir = owner_folder(o);

    if (goes_back && w->to == NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "on several machines, name the former programs with --back --to FOLDER");
    }
    if (dir == NULL || cluster_dir_probe(dir) == CLUSTER_DIR_PRESENT) {
        return remote_upgrade(c, o,
                              &(struct remote_wishes){w->to, w->hold || goes_back, w->no_wait});
    }
    return w->finish || w->hold || w->no_wait
               ? cli_fail(c, CLI_USAGE, "USAGE",
                          "--hold, --finish and --no-wait take the folder of 'avocado init', or "
                          "--owner-key")
               : machine_command(c, dir, machine_upgrade, w->to);
}

int cmd_upgrade(struct cli *c, int argc, char **argv)
{
    struct upgrade u = {.roll = {.cli = c}};
    struct wishes w = {0};
    struct owner owner = {0};
    struct option_spec specs[] = {
        [OWNER_OPTIONS] = {"to", "FOLDER", "where the programs are that the cluster is to run",
                           OPTION_TEXT, &w.to, 0, 0, NULL},
        {"hold", NULL, "keep the cluster's level afterwards, so that --back stays possible",
         OPTION_FLAG, &w.hold, 0, 0, NULL},
        {"back", NULL, "return to the former programs, as long as the level has not risen",
         OPTION_FLAG, &u.goes_back, 0, 0, NULL},
        {"finish", NULL, "let a level rise that was held", OPTION_FLAG, &w.finish, 0, 0, NULL},
        {"no-wait", NULL,
         "on several machines: only let the programs in and hold the level; you "
         "restart the machines",
         OPTION_FLAG, &w.no_wait, 0, 0, NULL},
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
    if (w.finish == (w.to != NULL || u.goes_back || (is_elsewhere && w.hold)) ||
        (w.finish && (w.hold || w.no_wait))) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "say --to FOLDER, --back or --finish; see avocado upgrade --help");
    }
    if (is_elsewhere) {
        return run_elsewhere(c, &owner, &w, u.goes_back);
    }
    if (w.no_wait) {
        return cli_fail(c, CLI_USAGE, "USAGE", "--no-wait is for clusters of several machines");
    }
    code = roll_open(&u.roll, "upgrade");
    if (code == CLI_OK) {
        code = run(&u, &w);
        json_decref(u.journal);
        cas_link_close(&u.cas);
        roll_close(&u.roll);
    }
    return code;
}
