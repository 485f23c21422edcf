// SPDX-License-Identifier: Apache-2.0
#include "admin/upgrade/roll.h"

#include "admin/node_report.h"
#include "admin/supervisor/supervisor_call.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/pidfd.h>
#include <unistd.h>

enum { STILL_MS = 300000, MENTION_MS = 5000, ASK_MS = 2000, PAUSE_MS = 50, OPEN_TRIES = 5 };

int roll_open(struct roll *r, const char *command)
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
    if (err != OK) {
        return cli_fail(r->cli, err == ERR_AUTH ? CLI_REFUSED : CLI_UNAVAILABLE, err_name(err),
                        "%s", why.text);
    }
    return CLI_OK;
}

void roll_close(struct roll *r)
{
    json_decref(r->status);
    cluster_dir_close(&r->folder);
}

void roll_tell(const struct roll *r, const char *format, ...)
{
    va_list args;

    if (!r->cli->json) {
        va_start(args, format);
        (void)vprintf(format, args);
        va_end(args);
        (void)fflush(stdout);
    }
}

bool roll_fail(struct roll *r, int code, const char *name, const char *format, ...)
{
    va_list args;

    r->trouble.code = code;
    r->trouble.name = name;
    va_start(args, format);
    (void)vsnprintf(r->trouble.text, sizeof(r->trouble.text), format, args);
    va_end(args);
    return false;
}

static void ask(struct roll *r, const char *order)
{
    json_decref(r->status);
    r->status = supervisor_call(r->folder.fd, json_pack("{s:s}", "do", order));
}

bool roll_check(struct roll *r, const char *order)
{
    ask(r, order);
    if (r->status == NULL) {
        return roll_fail(r, CLI_UNAVAILABLE, "NO_SUPERVISOR",
                         "the cluster in %s has no supervisor, which starts nodes again; 'avocado "
                         "up --dir %s' starts one",
                         r->dir, r->dir);
    }
    if (!field_is(r->status, "status", "OK")) {
        return roll_fail(r, CLI_UNAVAILABLE, "UNAVAILABLE", "%s", field_text(r->status, "why"));
    }
    if (json_is_false(json_object_get(r->status, "restarts"))) {
        return roll_fail(r, CLI_REFUSED, "POLICY",
                         "this cluster was started with --restart no: a node that ends does not "
                         "come back");
    }
    if (field_number(r->status, "replication_factor") < 3) {
        return roll_fail(r, CLI_REFUSED, "DATA_AT_RISK",
                         "each key is on %" PRId64 " node: what a node holds would be gone with "
                         "its process. Restarting without loss takes three: 'avocado member add', "
                         "'avocado member factor 3'",
                         field_number(r->status, "replication_factor"));
    }
    return true;
}

size_t roll_nodes(const struct roll *r, uint32_t ret[static CLUSTER_MAX])
{
    const json_t *members = json_object_get(r->status, "members");
    size_t n = 0;

    for (; n < json_array_size(members) && n < CLUSTER_MAX; n++) {
        ret[n] = (uint32_t)field_number(json_array_get(members, n), "node");
    }
    return n;
}

static const json_t *member(const struct roll *r, uint32_t node)
{
    const json_t *m;
    size_t i;

    json_array_foreach(json_object_get(r->status, "members"), i, m)
    {
        if (field_number(m, "node") == node) {
            return m;
        }
    }
    return NULL;
}

/* ---- waiting ---- */

/* The processes of the cluster when a wait began. */
struct watch {
    size_t n;
    uint32_t node[3 + CLUSTER_MAX];
    pid_t pid[3 + CLUSTER_MAX];
};

static struct watch watch_begin(const struct roll *r)
{
    struct watch w = {.n = 3, .node = {NODE_SUPERVISOR, NODE_CAS, NODE_LAS}};

    for (uint32_t i = 0; i < r->folder.cluster.members_n; i++) {
        w.node[w.n++] = r->folder.cluster.members[i].node;
    }
    /* The supervisor keeps pid 0: nobody starts it again, so its first end is trouble already. */
    for (size_t i = 1; i < w.n; i++) {
        w.pid[i] = node_process_peek(r->folder.fd, w.node[i]).pid;
    }
    return w;
}

/* A program that ends as soon as it is started would be started again for ever. */
static bool watch_check(struct roll *r, const struct watch *w)
{
    for (size_t i = 0; i < w->n; i++) {
        struct node_process p = node_process_peek(r->folder.fd, w->node[i]);
        char title[24], last[400];

        if (p.state == NODE_DEAD && p.pid != w->pid[i]) {
            node_process_last_words(r->folder.fd, w->node[i], last, sizeof(last));
            return roll_fail(r, CLI_UNAVAILABLE, "UNAVAILABLE", "%s was started and has ended (%s)",
                             node_process_title(w->node[i], title),
                             last[0] == '\0' ? "it said nothing" : last);
        }
    }
    return true;
}

static int64_t keys_copied(const struct roll *r)
{
    const json_t *m;
    int64_t sum = 0;
    size_t i;

    json_array_foreach(json_object_get(r->status, "members"), i, m)
    {
        sum += field_number(m, "slots_joining") == 0 ? 0 : field_number(m, "copied_keys");
    }
    return sum;
}

bool roll_wait(struct roll *r, roll_goal goal, void *ctx)
{
    const uint64_t patience_ms = r->cli->timeout_ms == 0 ? STILL_MS : r->cli->timeout_ms;
    const struct watch watch = watch_begin(r);
    uint64_t moved_ms = cli_now_ms(), told_ms = moved_ms;
    struct explain why = {{0}}, told = {{0}};
    int64_t copied = 0;

    for (ask(r, "status"); !goal(r, ctx, &why); ask(r, "status")) {
        if (field_is(r->status, "health", "majority_lost")) {
            return roll_fail(r, CLI_REFUSED, "DATA_AT_RISK", "%s", field_text(r->status, "what"));
        }
        if (!watch_check(r, &watch)) {
            return false;
        }
        if (keys_copied(r) != copied) {
            copied = keys_copied(r);
            moved_ms = cli_now_ms();
        }
        if (cli_now_ms() - moved_ms > patience_ms) {
            return roll_fail(r, CLI_UNAVAILABLE, "TIMEOUT",
                             "the cluster was not whole in time (%s)", why.text);
        }
        if (copied != 0) {
            explain(&why, "%" PRId64 " keys are copied", copied);
        }
        if (cli_now_ms() - told_ms >= MENTION_MS && strcmp(told.text, why.text) != 0 &&
            isatty(STDOUT_FILENO)) {
            roll_tell(r, "\n  %s ...", why.text);
            told_ms = cli_now_ms();
            told = why;
        }
        (void)usleep(PAUSE_MS * 1000);
    }
    return true;
}

static bool is_sound(const struct roll *r, const struct node_report *n, struct explain *why)
{
    if (!n->is_up) {
        explain(why, "a node does not answer: %s", n->why);
    } else if (n->keys_lost != 0) {
        explain(why, "node %" PRIu64 " has lost keys to its host", n->node);
    } else if (n->installed != (uint64_t)field_number(r->status, "epoch") ||
               n->members_up != n->members) {
        explain(why, "node %" PRIu64 " does not reach all others", n->node);
    } else {
        return true;
    }
    return false;
}

/* The CAS calls a cluster whole in which a member hangs, and a node of release 0.1 ends on SIGTERM
 * whether or not the others can do without it. So every node is asked itself. */
static bool all_are_sound(const struct roll *r, struct explain *why)
{
    const struct avo_options options = {.connect_ms = ASK_MS, .reports_only = 1};
    struct avo_client *client = NULL;
    char path[PATH_MAX + 32];
    bool sound;

    (void)snprintf(path, sizeof(path), "%s/client.yaml", r->folder.path);
    sound = avo_open(path, &options, &client, why->text, sizeof(why->text)) == AVO_OK;
    for (size_t i = 0; sound && i < avo_nodes(client); i++) {
        struct node_report report;

        node_report_ask(client, i, ASK_MS, &report);
        sound = is_sound(r, &report, why);
        node_report_free(&report);
    }
    avo_close(client);
    return sound;
}

/* `former`: the entry of a member that must have been succeeded, or NULL. */
static bool is_whole(struct roll *r, void *former, struct explain *why)
{
    uint32_t node = (uint32_t)field_number(former, "node");

    if (r->status == NULL) {
        explain(why, "its supervisor does not answer");
    } else if (!field_is(r->status, "health", "whole")) {
        explain(why, "%s",
                field_text(r->status, field_is(r->status, "status", "OK") ? "what" : "why"));
    } else if (former != NULL && field_number(member(r, node), "incarnation") ==
                                     field_number(former, "incarnation")) {
        explain(why, "node %u has not ended yet", node);
    } else {
        return all_are_sound(r, why);
    }
    return false;
}

bool roll_wait_whole(struct roll *r)
{
    return roll_wait(r, is_whole, NULL);
}

bool roll_node(struct roll *r, uint32_t node)
{
    uint64_t began_ms = cli_now_ms();
    struct node_process p;
    json_t *former;
    bool is_back;

    if (!roll_check(r, "status")) { /* the owner may have lowered the factor meanwhile */
        return false;
    }
    former = json_deep_copy(member(r, node));
    roll_tell(r, "node %u ends ...", node);
    p = node_process_find(r->folder.fd, node);
    if (p.state == NODE_ALIVE) {
        (void)pidfd_send_signal(p.pidfd, SIGTERM, NULL, 0);
    }
    node_process_close(&p);
    is_back = roll_wait(r, is_whole, former);
    json_decref(former);
    if (!is_back) {
        roll_tell(r, "\n");
        return false;
    }
    r->restarted++;
    roll_tell(r, " is back after %.1f s, with %" PRId64 " keys\n",
              (double)(cli_now_ms() - began_ms) / 1000, field_number(member(r, node), "keys"));
    return true;
}
