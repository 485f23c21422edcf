// SPDX-License-Identifier: Apache-2.0
/*
 * The exchange of the processes. A supervisor starts the programs that lie beside it, in every
 * release, so it is exchanged first and then does the rest as for any process that ends.
 */
#include "admin/supervisor/enclave.h"
#include "admin/supervisor/local/up_gateway.h"
#include "admin/upgrade/upgrade.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { STOP_MS = 5000, LEAVE_MS = 6000 /* MEM-14: twice what a node takes to leave */ };

static const char LAS_SOCKET[] = "run/las.sock";

static bool is_original(const struct upgrade *u, pid_t pid)
{
    const json_t *original;
    size_t i;

    json_array_foreach(json_object_get(u->journal, "original"), i, original)
    {
        if (json_integer_value(original) == pid) {
            return true;
        }
    }
    return false;
}

/* Daemons let nobody see which file they run, but anybody may see their parent. */
static bool runs_target(const struct upgrade *u, uint32_t node)
{
    struct node_process p = node_process_peek(u->roll.folder.fd, node);
    int64_t supervisor = field_number(u->journal, "supervisor");

    if (p.state != NODE_ALIVE) {
        return false;
    }
    return p.pid == supervisor || (supervisor != 0 && node_process_parent(&p) == supervisor) ||
           (u->goes_back && field_is(u->journal, "from_id", u->roll.target.id) &&
            is_original(u, p.pid));
}

/* The node that an earlier run was at may hang in a program that is now given up, and would keep
 * the cluster from ever being whole. While it has no vote, nothing is lost with it. */
static void stop_unfinished_node(const struct upgrade *u)
{
    const json_t *ending = json_object_get(u->journal, "ending");
    struct explain unused;
    struct cluster_dir now;

    if (cluster_dir_look(u->roll.dir, &now, &unused) != OK) {
        return;
    }
    for (uint32_t i = 0; i < now.cluster.members_n; i++) {
        if (now.cluster.members[i].node == field_number(ending, "node") &&
            (cluster_voters(&now.cluster) >> i & 1) == 0) {
            node_process_stop(u->roll.folder.fd, now.cluster.members[i].node, STOP_MS);
        }
    }
    cluster_dir_close(&now);
}

static bool exchange_supervisor(struct upgrade *u)
{
    const json_t *words = json_object_get(u->journal, "words");
    char program[PATH_MAX + 16];
    struct node_start start = {
        .dir = u->roll.folder.fd, .program = program, .node = NODE_SUPERVISOR};
    struct explain why = {{0}};
    struct node_process p;

    (void)snprintf(program, sizeof(program), "%s/avocado", u->roll.target.folder);
    for (size_t i = 0; i < json_array_size(words); i++) {
        start.argv[i] = json_string_value(json_array_get(words, i));
    }
    node_process_stop(u->roll.folder.fd, NODE_SUPERVISOR, STOP_MS);
    node_process_stop(u->roll.folder.fd, NODE_LAS, STOP_MS);
    gateway_exchange(u->roll.folder.fd);
    (void)unlinkat(u->roll.folder.fd, LAS_SOCKET, 0);
    node_process_stop(u->roll.folder.fd, NODE_CAS, STOP_MS);
    stop_unfinished_node(u);
    if (node_process_start(&start, &p, &why) != OK) {
        return roll_fail(&u->roll, CLI_UNAVAILABLE, "IO", "%s", why.text);
    }
    node_process_close(&p);
    return upgrade_journal_set(u, "supervisor", json_integer(p.pid));
}

/* Ctrl-C waits for this step, so that it does not leave the nodes without a supervisor. */
static bool exchange_undisturbed(struct upgrade *u)
{
    /* A supervisor that finds other programs in this file takes them out of the policy at once. */
    char *measured = found_measured_format(&u->roll.target.measured);
    sigset_t all, before;
    bool good;

    (void)sigfillset(&all);
    (void)sigprocmask(SIG_BLOCK, &all, &before);
    good = upgrade_write(u, "measured", 0644, measured) && exchange_supervisor(u);
    (void)sigprocmask(SIG_SETMASK, &before, NULL);
    free(measured);
    return good;
}

static bool is_cas_serving(struct roll *r, void *unused, struct explain *why)
{
    (void)unused;
    explain(why, "the CAS does not answer");
    return field_flag(r->status, "cas");
}

bool upgrade_services(struct upgrade *u)
{
    bool good;

    if (runs_target(u, NODE_SUPERVISOR)) {
        return roll_wait(&u->roll, is_cas_serving, NULL);
    }
    roll_tell(&u->roll, "restarting the supervisor and the attestation services (CAS and LAS) ...");
    good = exchange_undisturbed(u) && roll_wait(&u->roll, is_cas_serving, NULL);
    roll_tell(&u->roll, "%s\n", good ? " they are back" : "");
    return good;
}

/* No node could come back without a LAS, so none is ended before its socket is there. */
static bool is_las_serving(struct roll *r, void *unused, struct explain *why)
{
    (void)unused;
    explain(why, "the LAS does not serve");
    return node_process_peek(r->folder.fd, NODE_LAS).state == NODE_ALIVE &&
           faccessat(r->folder.fd, LAS_SOCKET, F_OK, 0) == 0;
}

static bool exchange_node(struct upgrade *u, uint32_t node)
{
    pid_t pid = node_process_peek(u->roll.folder.fd, node).pid;

    return upgrade_journal_set(u, "ending",
                               json_pack("{s:I,s:i}", "node", (json_int_t)node, "pid", (int)pid)) &&
           roll_signal(&u->roll, roll_member(&u->roll, node), NULL);
}

static bool upgrade_node(struct roll *r, json_t *member, void *upgrade)
{
    uint32_t node = (uint32_t)field_number(member, "node");

    if (runs_target(upgrade, node)) {
        roll_tell(r, "node %u runs these programs already\n", node);
        return true;
    }
    return exchange_node(upgrade, node);
}

/* A run that was killed may have told a node to end, and the cluster looks whole while that node
 * leaves. Ending a second one then would lose a majority, so this one is seen through first. */
static bool finish_ending(struct upgrade *u)
{
    const json_t *ending = json_object_get(u->journal, "ending");
    uint32_t node = (uint32_t)field_number(ending, "node");
    struct node_process p = node_process_find(u->roll.folder.fd, node);
    bool stays = p.state == NODE_ALIVE && p.pid == field_number(ending, "pid") &&
                 poll(&(struct pollfd){.fd = p.pidfd, .events = POLLIN}, 1, LEAVE_MS) != 1;

    node_process_close(&p);
    return !stays || (roll_wait_whole(&u->roll) && roll_check(&u->roll) && exchange_node(u, node));
}

bool upgrade_nodes(struct upgrade *u)
{
    return (enclave_is_chosen(u->roll.folder.fd) || roll_wait(&u->roll, is_las_serving, NULL)) &&
           finish_ending(u) && roll_each(&u->roll, NULL, upgrade_node, u) &&
           upgrade_journal_set(u, "ending", json_null());
}
