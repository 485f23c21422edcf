// SPDX-License-Identifier: Apache-2.0
/*
 * In the folder of `avocado up`, one supervisor has all nodes, so it cannot restart itself with
 * them. The command replaces it, with its CAS, LAS and gateway, and leaves the replicas running. It
 * also keeps a record there, so that it can go back even if the new supervisor does not start.
 *
 *   from, from_id  folder and release.id of the former programs; no id if they were overwritten
 *   to_id          release.id of the programs that all are to run
 *   options        those of the supervisor, for the next one
 *   supervisor     pid of the one that was started for to_id
 *   done           all processes run those programs, and the policy names no others
 */
#include "admin/supervisor/io_kind.h"
#include "admin/supervisor/local/up_gateway.h"
#include "admin/supervisor/local/up_view.h"
#include "admin/upgrade/upgrade.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "os/slurp.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

enum { RECORD_MAX = 1 << 20, MEASURED_MAX = 4096, STOP_MS = 5000 };

static const char las_socket[] = "run/las.sock";

bool upgrade_write(struct upgrade *u, const char *name, mode_t mode, const char *text)
{
    return (text != NULL && replace_file(u->roll.folder.fd, name, mode, text, strlen(text))) ||
           roll_fail(&u->roll, CLI_UNAVAILABLE, "IO", "%s/%s cannot be written: %s", u->roll.dir,
                     name, strerror(errno));
}

/* Stores the record with these members, which are taken over. */
static bool update_record(struct upgrade *u, json_t *members)
{
    char *text = json_object_update_new(u->record, members) == 0
                     ? json_dumps(u->record, JSON_INDENT(2))
                     : NULL;
    const bool is_written = upgrade_write(u, UPGRADE_RECORD, 0600, text);

    free(text);
    return is_written;
}

bool upgrade_local_open(struct upgrade *u)
{
    struct roll *r = &u->roll;
    uint8_t *text = NULL;
    size_t n = 0;

    u->level = r->folder.cluster.level;
    if (node_process_count(r->folder.fd, &r->folder.cluster, NODE_ALIVE) == 0) {
        return roll_fail(r, CLI_UNAVAILABLE, "UNAVAILABLE",
                         "the cluster in %s is not running, so there is no data to keep; start it "
                         "with 'avocado up' of the release that you want",
                         r->dir);
    }
    if (slurp_at(r->folder.fd, UPGRADE_RECORD, RECORD_MAX, &text, &n) != SLURP_OK &&
        errno == ENOENT) {
        return upgrade_check_floor(u);
    }
    u->record = json_loadb((const char *)text, n, 0, NULL);
    u->is_midway = !field_flag(u->record, "done");
    free(text);
    if (field_is(u->record, "from", "") || field_is(u->record, "to_id", "")) {
        return roll_fail(r, CLI_UNAVAILABLE, "MALFORMED",
                         "%s/%s is not the record of an upgrade; remove it, then name the programs "
                         "that are to run with --to FOLDER",
                         r->dir, UPGRADE_RECORD);
    }
    return upgrade_check_floor(u);
}

/* ---- the plan ---- */

static bool plan_back(struct upgrade *u, const char *to, bool with_hostd)
{
    const char *from = field_text(u->record, "from");

    if (u->record == NULL) {
        return roll_fail(&u->roll, CLI_USAGE, "USAGE",
                         "no upgrade of the cluster in %s is on record; name the programs that are "
                         "to run with --to FOLDER, without --back",
                         u->roll.dir);
    }
    if (to != NULL) {
        return upgrade_inspect(u, to, with_hostd, &u->roll.target);
    }
    return (upgrade_inspect(u, from, with_hostd, &u->roll.target) &&
            field_is(u->record, "from_id", u->roll.target.id)) ||
           roll_fail(&u->roll, CLI_USAGE, "USAGE",
                     "the former programs are no longer in %s; say where they are with --back --to "
                     "FOLDER",
                     from);
}

/* An upgrade that is unfinished goes on, towards whatever programs, and so does one that is
 * repeated. Either way --back still leads to where it began. */
static bool plan_forward(struct upgrade *u, const char *to, bool with_hostd)
{
    char folder[PATH_MAX], measured[MEASURED_MAX] = "";
    struct roll *r = &u->roll;
    struct release from;
    bool is_intact;

    if (!upgrade_inspect(u, to, with_hostd, &r->target)) {
        return false;
    }
    if (u->is_midway || field_is(u->record, "to_id", r->target.id)) {
        return true;
    }
    (void)slurp_into(r->folder.fd, "measured", measured, sizeof(measured));
    is_intact = up_supervisor_programs(r->folder.fd, folder) &&
                upgrade_inspect(u, folder, with_hostd, &from) &&
                strstr(measured, from.measured.avocadod) != NULL &&
                strstr(measured, from.measured.las) != NULL;
    json_decref(u->record);
    u->record = json_pack("{s:s,s:s}", "from", folder, "from_id", is_intact ? from.id : "");
    return roll_check(r) && upgrade_ask_level(u) && upgrade_check_level(u) && roll_wait_whole(r);
}

bool upgrade_local_plan(struct upgrade *u, const char *to)
{
    json_t *options = up_supervisor_options(u->roll.folder.fd);
    bool with_hostd, is_planned;

    options = options != NULL ? options : json_incref(json_object_get(u->record, "options"));
    with_hostd = io_is_split(field_text(options, "io"));
    is_planned = u->goes_back ? plan_back(u, to, with_hostd) : plan_forward(u, to, with_hostd);
    (void)json_object_set_new(u->record, "options", options);
    return is_planned && upgrade_check_level(u) && roll_check_local(&u->roll, NULL);
}

/* ---- the exchange ---- */

/* A node may hang in a program that is now given up, and would keep the cluster from ever being
 * whole. While it has no vote, nothing is lost with it. */
static void stop_nodes_without_vote(const struct roll *r)
{
    const struct cluster *c = &r->folder.cluster;

    for (uint32_t i = 0; i < c->members_n; i++) {
        if ((cluster_voters(c) >> i & 1) == 0) {
            node_process_stop(r->folder.fd, c->members[i].node, STOP_MS);
        }
    }
}

static bool exchange_supervisor(struct upgrade *u)
{
    struct roll *r = &u->roll;
    char program[PATH_MAX + 16];
    struct explain why = {{0}};
    struct cluster_dir now;
    struct node_process p;

    node_process_stop(r->folder.fd, NODE_SUPERVISOR, STOP_MS);
    node_process_stop(r->folder.fd, NODE_LAS, STOP_MS);
    gateway_exchange(r->folder.fd);
    (void)unlinkat(r->folder.fd, las_socket, 0);
    node_process_stop(r->folder.fd, NODE_CAS, STOP_MS);
    if (u->is_midway && cluster_dir_look(r->dir, &now, &why) == OK) {
        r->folder.cluster = now.cluster;
        cluster_dir_close(&now);
        stop_nodes_without_vote(r);
    }
    (void)snprintf(program, sizeof(program), "%s/avocado", r->target.folder);
    if (up_launch_supervisor(r->folder.fd, r->folder.path, program,
                             json_object_get(u->record, "options"), &p, &why) != OK) {
        return roll_fail(r, CLI_UNAVAILABLE, "IO", "%s", why.text);
    }
    node_process_close(&p);
    return update_record(u, json_pack("{s:i}", "supervisor", (int)p.pid));
}

/* Ctrl-C waits for this step, so that it does not leave the nodes without a supervisor. */
static bool exchange_undisturbed(struct upgrade *u)
{
    /* A supervisor that finds other programs in this file takes them out of the policy at once. */
    char *measured = found_measured_format(&u->roll.target.measured);
    sigset_t all, before;
    bool is_done;

    (void)sigfillset(&all);
    (void)sigprocmask(SIG_BLOCK, &all, &before);
    is_done = upgrade_write(u, "measured", 0644, measured) && exchange_supervisor(u);
    (void)sigprocmask(SIG_SETMASK, &before, NULL);
    free(measured);
    return is_done;
}

/* Identical programs in another folder count as other ones, because a supervisor starts the
 * programs beside it, and the user may delete the folder that the cluster is said to have left. */
static bool runs_target(const struct upgrade *u)
{
    const struct roll *r = &u->roll;
    char folder[PATH_MAX];

    return node_process_peek(r->folder.fd, NODE_SUPERVISOR).pid ==
               field_number(u->record, "supervisor") &&
           up_supervisor_programs(r->folder.fd, folder) && strcmp(folder, r->target.folder) == 0;
}

/* No node could come back without a LAS, so none is ended before its socket is there. */
static bool are_services_back(struct roll *r, void *has_las, struct explain *why)
{
    explain(why, "the LAS does not serve");
    return !*(const bool *)has_las ||
           (node_process_peek(r->folder.fd, NODE_LAS).state == NODE_ALIVE &&
            faccessat(r->folder.fd, las_socket, F_OK, 0) == 0);
}

bool upgrade_local_aim(struct upgrade *u)
{
    if (!field_is(u->record, "to_id", u->roll.target.id)) {
        (void)json_object_del(u->record, "supervisor");
    }
    return update_record(u, json_pack("{s:s,s:b}", "to_id", u->roll.target.id, "done", false));
}

bool upgrade_local_exchange(struct upgrade *u)
{
    bool has_las = !upgrade_has_enclaves(u), is_back;

    if (runs_target(u)) {
        return roll_wait(&u->roll, are_services_back, &has_las);
    }
    roll_tell(&u->roll, "the supervisor and the attestation services (CAS and LAS) restart\n");
    is_back = exchange_undisturbed(u) && roll_wait(&u->roll, are_services_back, &has_las);
    roll_tell(&u->roll, "%s", is_back ? "they are back\n" : "");
    return is_back;
}

bool upgrade_local_end(struct upgrade *u)
{
    if (u->roll.target.levels.newest < LEVEL_0_9) { /* Release 0.8 cannot read the record. */
        (void)unlinkat(u->roll.folder.fd, UPGRADE_RECORD, 0);
        return true;
    }
    return update_record(u, json_pack("{s:b}", "done", true));
}
