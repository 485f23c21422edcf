// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/local/up_view.h"

#include "admin/cluster_dir.h"
#include "admin/node_report.h"
#include "admin/status_health.h"
#include "admin/supervisor/supervision.h"
#include "client/profile.h"
#include "os/json_field.h"
#include "os/slurp.h"
#include "trusted/config/condition.h"

#include <fcntl.h>
#include <libgen.h>
#include <stdlib.h>
#include <unistd.h>

enum { COMMAND_LINE_MAX = 64 << 10, ASK_MS = 1000, DASHES = 2 };

/* ---- the supervisor ---- */

const struct up_option up_options[UP_OPTIONS] = {{"--restart", "yes"},    {"--io", "udp"},
                                                 {"--poll", "adaptive"},  {"--cpus", "auto"},
                                                 {"--arena-dir", "none"}, {"--memory", "auto"}};

json_t *up_supervisor_options(int dir)
{
    const struct node_process supervisor = node_process_peek(dir, NODE_SUPERVISOR);
    const char *before = "";
    char path[64], *words = NULL;
    json_t *options;
    size_t n = 0;

    (void)snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)supervisor.pid);
    if (supervisor.state != NODE_ALIVE ||
        slurp_at(AT_FDCWD, path, COMMAND_LINE_MAX, (uint8_t **)&words, &n) != SLURP_OK) {
        return NULL;
    }
    options = json_object();
    for (const char *word = words; word < words + n; before = word, word += strlen(word) + 1) {
        for (size_t i = 0; i < UP_OPTIONS; i++) {
            if (strcmp(before, up_options[i].word) == 0) {
                (void)json_object_set_new(options, before + DASHES, json_string_nocheck(word));
            }
        }
    }
    free(words);
    return options;
}

bool up_supervisor_programs(int dir, char ret[static PATH_MAX])
{
    char link[64], program[PATH_MAX] = "";
    bool is_there;

    (void)snprintf(link, sizeof(link), "/proc/%d/exe",
                   (int)node_process_peek(dir, NODE_SUPERVISOR).pid);
    /* The link to a program that was replaced ends in " (deleted)". */
    is_there = readlink(link, program, sizeof(program) - 1) > 0 && access(program, F_OK) == 0;
    (void)snprintf(ret, PATH_MAX, "%s", program[0] == '\0' ? "" : dirname(program));
    return is_there;
}

enum err up_launch_supervisor(int dir, const char *path, const char *program, const json_t *options,
                              struct node_process *ret, struct explain *why)
{
    struct node_words w = {.start = {.dir = dir,
                                     .program = program,
                                     .node = NODE_SUPERVISOR,
                                     .argv = {"avocado", "supervise", "--dir", path}}};

    for (size_t i = 0; i < UP_OPTIONS; i++) {
        node_words_add(&w, up_options[i].word,
                       json_string_value(json_object_get(options, up_options[i].word + DASHES)));
    }
    return node_process_start(&w.start, ret, why);
}

/* ---- the members ---- */

static void set_changing(json_t *standing, const char *what)
{
    if (field_is(standing, "health", "whole")) {
        (void)json_object_update_new(standing,
                                     json_pack("{s:s,s:s}", "health", "changing", "what", what));
    }
}

/* MEM-18: the state is the worse of what the CAS says and what the processes allow. */
static void add_processes(json_t *standing, const struct cluster *c,
                          const struct node_process processes[static CLUSTER_MAX])
{
    enum condition state;
    struct reach reach = {0};
    struct explain what;

    for (uint32_t i = 0; i < c->members_n; i++) {
        json_t *member = status_health_member(standing, c->members[i].node);

        (void)json_object_set_new(member, "pid", json_integer(processes[i].pid));
        if (processes[i].state == NODE_ALIVE || !field_flag(member, "joined")) {
            reach.live |= UINT32_C(1) << i;
        } else if (field_number(member, "incarnation") == c->members[i].incarnation) {
            (void)json_object_update_new(
                member, json_pack("{s:b,s:b,s:b}", "lost", true, "live", false, "ready", false));
            explain(&what, "node %u has ended, the CAS is about to hear of it", c->members[i].node);
            set_changing(standing, what.text);
        }
    }
    state = condition_of(c, &reach);
    for (enum condition better = CONDITION_WHOLE; better < state; better++) {
        if (field_is(standing, "state", condition_name(better))) {
            (void)json_object_update_new(standing,
                                         json_pack("{s:s,s:s}", "state", condition_name(state),
                                                   "advice", condition_advice(state)));
        }
    }
}

enum err up_ask_members(const char *path, const struct cas_link *cas,
                        const struct cas_link_ask *ask, json_t **ret, struct explain *why)
{
    struct node_process processes[CLUSTER_MAX];
    struct cluster_dir d = {.fd = -1};
    enum err err = cluster_dir_look(path, &d, why);
    json_t *options = err == OK ? up_supervisor_options(d.fd) : NULL;

    if (err == OK && !supervision_runs(d.fd)) {
        explain(why, "the cluster in %s has no supervisor; 'avocado up --dir %s' starts one", path,
                path);
        err = ERR_UNAVAILABLE;
    }
    /* This comes first: until a replica is started, the CAS may speak of the one before. */
    for (uint32_t i = 0; i < d.cluster.members_n; i++) {
        processes[i] = node_process_peek(d.fd, d.cluster.members[i].node);
    }
    if (err == OK) {
        err = cas_link_call(cas, ask, ret, why);
    } else {
        json_decref(ask->body);
    }
    if (err == OK) {
        (void)json_object_update_new(*ret, json_pack("{s:b,s:b}", "cas", true, "restarts",
                                                     !field_is(options, "restart", "no")));
        add_processes(*ret, &d.cluster, processes);
        if (field_unsigned(*ret, "epoch") != d.cluster.epoch) {
            set_changing(*ret, "the supervisor is about to write the new configuration");
        }
    }
    json_decref(options);
    cluster_dir_close(&d);
    return err;
}

enum err up_report_ends(const char *path, const struct cas_link *cas, struct explain *why)
{
    struct cas_link_ask ask = {"GET", "/v1/members", NULL, CAS_LINK_TIMEOUT};
    json_t *standing = NULL, *member;
    enum err err = up_ask_members(path, cas, &ask, &standing, why);
    size_t i;

    json_array_foreach(json_object_get(standing, "members"), i, member)
    {
        json_t *answer = NULL;

        if (err == OK && field_flag(member, "lost")) {
            ask = (struct cas_link_ask){"POST", "/v1/member",
                                        json_pack("{s:s,s:O}", "do", "lost", "incarnation",
                                                  json_object_get(member, "incarnation")),
                                        CAS_LINK_TIMEOUT};
            err = cas_link_call(cas, &ask, &answer, why);
            json_decref(answer);
        }
    }
    json_decref(standing);
    return err;
}

/* ---- the nodes' own word ---- */

static void add_figures(json_t *member, const struct node_report *r)
{
    field_set_unsigned(member, "epoch", r->installed);
    field_set_unsigned(member, "keys", r->keys - r->internal_keys);
    field_set_unsigned(member, "shedding", r->shedding);
    if (r->is_up || json_object_get(member, "keys_lost") == NULL) {
        field_set_unsigned(member, "keys_lost", r->keys_lost);
        field_set_unsigned(member, "copied_keys", r->copied_keys);
    }
}

struct up_reports up_ask_nodes_again(const char *path, struct avo_client **client, json_t *standing)
{
    const struct avo_options options = {.connect_ms = ASK_MS, .reports_only = 1};
    struct up_reports ret = {0};
    char yaml[PATH_MAX + 16];
    json_t *member;
    size_t i;

    json_array_foreach(json_object_get(standing, "members"), i, member)
    {
        add_figures(member, &(struct node_report){0});
    }
    (void)snprintf(yaml, sizeof(yaml), "%s/client.yaml", path);
    if (*client == NULL &&
        avo_open(yaml, &options, client, ret.trouble.text, sizeof(ret.trouble.text)) == AVO_OK) {
        ret.trouble.text[0] = '\0';
    }
    for (i = 0; i < avo_nodes(*client); i++) {
        const uint32_t node = client_member_at(*client, i)->node;
        struct node_report r;

        node_report_ask(*client, i, ASK_MS, &r);
        add_figures(status_health_member(standing, node), &r);
        ret.serves |= field_is(r.json, "cluster_state", condition_name(CONDITION_WHOLE)) ||
                      field_is(r.json, "cluster_state", condition_name(CONDITION_DEGRADED));
        ret.is_swappable |= node_report_is_swappable(&r);
        if (!r.is_up) {
            explain(&ret.trouble, "node %u does not answer: %s", node, r.why);
        } else if (r.installed < field_unsigned(standing, "epoch") || r.members_up != r.members) {
            explain(&ret.trouble, "node %u does not reach all others yet", node);
        }
        node_report_free(&r);
    }
    return ret;
}

struct up_reports up_ask_nodes(const char *path, json_t *standing)
{
    struct avo_client *client = NULL;
    const struct up_reports reports = up_ask_nodes_again(path, &client, standing);

    avo_close(client);
    return reports;
}
