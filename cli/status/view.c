// SPDX-License-Identifier: Apache-2.0
#include "cli/status/view.h"

#include "cli/status/protection.h"
#include "common/slots.h"
#include "os/json_field.h"
#include "trusted/config/condition.h"

#include <math.h>
#include <stdcountof.h>
#include <stdio.h>

static const struct node_report no_report;
static const char unknown[] = "unknown";

struct verdict {
    const char *state, *advice; /* advice NULL: that of the CAS, or the usual one */
    uint64_t slots_unserved;
};

static void set_text(json_t *to, const char *name, const char *text)
{
    (void)json_object_set_new(to, name, json_string(text));
}

static void set_flag(json_t *to, const char *name, bool is_set)
{
    (void)json_object_set_new(to, name, json_boolean(is_set));
}

static bool has_node(const json_t *list, int64_t node)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (json_integer_value(json_array_get(list, i)) == node) {
            return true;
        }
    }
    return false;
}

const char *view_name_nodes(const json_t *nodes, struct explain *room)
{
    size_t n = json_array_size(nodes), at = 0;

    room->text[0] = '\0';
    for (size_t i = 0; i < n && at < sizeof(room->text); i++) {
        at += (size_t)snprintf(room->text + at, sizeof(room->text) - at, "%s %lld",
                               i > 0   ? ","
                               : n > 1 ? "nodes"
                                       : "node",
                               (long long)json_integer_value(json_array_get(nodes, i)));
    }
    return room->text;
}

/* From the nodes that hold exactly the slots that they vote on. */
double view_keys_per_slot(const struct survey *s, bool with_internal)
{
    const json_t *members = json_object_get(s->health, "nodes");
    double keys = 0, slots = 0;

    for (size_t i = 0; i < s->nodes_n; i++) {
        const struct node_report *r = &s->nodes[i].report;

        if (r->slots_joining == 0) {
            keys += (double)(r->keys - (with_internal ? 0 : r->internal_keys));
            slots += (double)r->slots;
        }
    }
    for (size_t i = 0, n = slots > 0 ? 0 : json_array_size(members); i < n; i++) {
        const json_t *m = json_array_get(members, i);

        if (json_object_get(m, "keys") != NULL && !field_flag(m, "copying") &&
            field_is(m, "role", "voter")) {
            keys += (double)field_number(m, "keys");
            slots += (double)field_number(m, "slots");
        }
    }
    return slots > 0 ? keys / slots : nan("");
}

bool view_is_refused(const struct survey *s, const char **ret_why)
{
    *ret_why = s->client_why.text;
    for (size_t i = 0; i < s->nodes_n; i++) {
        if (s->nodes[i].report.is_refused) {
            *ret_why = s->nodes[i].report.why;
            return true;
        }
    }
    return s->client_status != AVO_OK && s->client_status != AVO_UNAVAILABLE;
}

bool view_is_unsettled(const struct survey *s)
{
    for (const struct survey_node *a = s->nodes; a < s->nodes + s->nodes_n; a++) {
        const json_t *reaches = json_object_get(a->report.json, "reaches");

        for (const struct survey_node *b = s->nodes; reaches != NULL && b < s->nodes + s->nodes_n;
             b++) {
            if (a != b && b->report.is_up &&
                (!has_node(reaches, b->node) ||
                 field_number(a->report.json, "epoch") != field_number(b->report.json, "epoch"))) {
                return true;
            }
        }
    }
    return false;
}

/* ---- nodes ---- */

static const json_t *member_of(const json_t *health, uint32_t node)
{
    const json_t *member;
    size_t i;

    json_array_foreach(json_object_get(health, "nodes"), i, member)
    {
        if (field_number(member, "node") == node) {
            return member;
        }
    }
    return NULL;
}

static const char *state_by_report(const struct node_report *r)
{
    if (field_number(r->json, "slots_lacking") != 0) {
        return "no_memory";
    }
    if (has_node(json_object_get(r->json, "returning"), (int64_t)r->node)) {
        return "returning";
    }
    return node_report_stands_by(r) ? "standby" : field_text(r->json, "state");
}

static const char *state_by_cas(const json_t *member)
{
    if (member == NULL || !field_flag(member, "live")) {
        return member == NULL ? unknown : "no answer";
    }
    if (field_number(member, "slots_lacking") != 0) {
        return "no_memory";
    }
    if (field_flag(member, "returning")) {
        return "returning";
    }
    if (field_is(member, "role", "voter")) {
        return field_flag(member, "ready") ? "voting" : "no_majority";
    }
    return !field_is(member, "role", "learner") ? "spare"
           : field_flag(member, "copying")      ? "joining"
                                                : "standby";
}

static const char *state_of(const struct survey *s, const struct view_node *n,
                            enum node_state process)
{
    if (n->report->is_up) {
        return state_by_report(n->report);
    }
    if (field_flag(n->member, "on_disk")) {
        return "awaited";
    }
    if (field_flag(n->member, "lost") || (s->is_local && process == NODE_DEAD)) {
        return "lost";
    }
    if (field_flag(n->member, "starting")) {
        return field_flag(n->member, "joined") || process == NODE_ALIVE ? "starting" : "awaited";
    }
    if (s->is_local && process == NODE_NONE) {
        return "stopped";
    }
    return n->is_silent ? "no answer" : state_by_cas(n->member);
}

/* A node's own report is newer than what it last told the CAS. */
static void add_report(const struct survey *s, const struct node_report *r, json_t *to)
{
    static const char *const replaced[] = {
        "copied_percent", "memory_short_percent", "disk",   "copy_waits_for",
        "groups_lacking", "loaded_percent",       "journal"};
    const json_t *disk = json_object_get(r->json, "disk");
    bool stands_by = node_report_stands_by(r);
    const bool has_estimate = json_object_get(to, "copied_percent") != NULL;
    const uint64_t estimate = field_unsigned(to, "copied_percent");

    for (size_t i = 0; i < countof(replaced); i++) {
        (void)json_object_del(to, replaced[i]);
    }
    field_set_unsigned(to, "slots", r->slots);
    field_set_unsigned(to, "slots_joining", stands_by ? 0 : r->slots_joining);
    field_set_unsigned(to, "slots_lacking", field_unsigned(r->json, "slots_lacking"));
    field_set_unsigned(to, "keys", r->keys - r->internal_keys);
    field_set_unsigned(to, "keys_lost", r->keys_lost);
    field_set_unsigned(to, "enclave_used", r->enclave_used);
    field_set_unsigned(to, "enclave_limit", r->enclave_limit);
    field_set_unsigned(to, "host_used", r->host_used);
    field_set_unsigned(to, "host_limit", r->host_limit);
    (void)json_object_set(to, "copy_waits_for", json_object_get(r->json, "copy_waits_for"));
    if (field_flag(r->json, "copying") && r->slots_joining != 0 && !stands_by) {
        /* Keys from its disk count only once they are compared. */
        const uint64_t keys = field_unsigned(r->json, "finished_keys");

        field_set_unsigned(to, "copied_percent",
                           (uint64_t)condition_copied_percent(keys, view_keys_per_slot(s, true),
                                                              r->slots, r->slots_joining));
    } else if (field_flag(r->json, "copying") && has_estimate && !stands_by) { /* in a return */
        field_set_unsigned(to, "copied_percent", estimate);
    } else {
        (void)json_object_del(to, "time_left_s");
    }
    if (node_report_is_short_of_host_memory(r)) {
        field_set_unsigned(to, "memory_short_percent",
                           node_report_percent(r->host_used, r->host_limit));
    }
    if (disk != NULL) {
        set_text(to, "disk",
                 field_flag(disk, "full")          ? "full"
                 : field_flag(disk, "nearly_full") ? "nearly_full"
                 : field_flag(disk, "slow")        ? "slow"
                                                   : "ok");
    }
    if (field_flag(disk, "journal_lost")) {
        set_text(to, "journal", "lost");
    } else if (json_object_get(disk, "journal_rewritten") != NULL) {
        set_text(to, "journal", field_flag(disk, "journal_rewritten") ? "rewritten" : "ok");
    }
}

/* A node that this machine cannot reach is live if the others reach it. Beside the nodes of
 * `avocado up` there is no such network in between. */
static bool is_live(const struct view *v, const struct view_node *n, uint32_t node)
{
    const struct survey *s = v->survey;
    bool is_reached = false;

    if (n->report->is_up || (s->is_local && n->is_silent)) {
        return n->report->is_up;
    }
    if (v->reports_n == 0) {
        return n->member == NULL ? n->report->is_refused : field_flag(n->member, "live");
    }
    for (size_t i = 0; i < s->nodes_n; i++) {
        is_reached |= has_node(json_object_get(s->nodes[i].report.json, "reaches"), node);
    }
    return is_reached && (s->health == NULL || field_flag(n->member, "live"));
}

static void add_node(struct view *v, uint32_t node, const struct survey_node *asked)
{
    const struct survey *s = v->survey;
    struct view_node *n = &v->nodes[v->nodes_n++];
    const char *host, *state;
    bool live;

    *n = (struct view_node){.report = asked == NULL ? &no_report : &asked->report,
                            .member = member_of(s->health, node)};
    n->is_silent = s->has_client && !n->report->is_up && !n->report->is_refused &&
                   (s->client_status == AVO_OK || s->client_status == AVO_UNAVAILABLE);
    v->silent_n += n->is_silent;
    n->json = n->member == NULL ? json_object() : json_deep_copy(n->member);
    host = field_text(n->member, "address");
    state = state_of(s, n, asked == NULL ? NODE_NONE : asked->process);
    live = is_live(v, n, node);
    field_set_unsigned(n->json, "node", node);
    if (asked != NULL || host[0] == '\0') {
        set_text(n->json, "address", asked == NULL ? "" : asked->address);
    } else {
        (void)json_object_set_new(n->json, "address",
                                  json_sprintf(strchr(host, ':') != NULL ? "[%s]:%d" : "%s:%d",
                                               host, (int)field_number(n->member, "control_port")));
    }
    set_text(n->json, "state", state);
    set_text(n->json, "tee", protection_tee(s->health, node, n->report->incarnation));
    set_flag(n->json, "up", live && !n->is_silent);
    set_flag(n->json, "live", live);
    set_flag(n->json, "ready",
             n->is_silent ? live && field_flag(n->member, "ready") : strcmp(state, "voting") == 0);
    set_flag(n->json, "standby", strcmp(state, "standby") == 0);
    if (n->report->is_up) {
        add_report(s, n->report, n->json);
    } else if (json_object_get(n->json, "loaded_percent") != NULL) {
        set_text(n->json, "error", "the node is reading its disk");
    } else if (s->has_client) {
        set_text(n->json, "error", n->report->why);
    }
}

static void add_nodes(struct view *v)
{
    const struct survey *s = v->survey;
    const json_t *members = json_object_get(s->health, "nodes");

    for (size_t i = 0; i < s->nodes_n; i++) {
        v->reports_n += s->nodes[i].report.is_up;
        v->refusals_n += s->nodes[i].report.is_refused;
    }
    for (size_t i = 0; i < s->nodes_n; i++) {
        add_node(v, s->nodes[i].node, &s->nodes[i]);
    }
    for (size_t i = 0; s->nodes_n == 0 && i < json_array_size(members) && i < CLUSTER_MAX; i++) {
        add_node(v, (uint32_t)field_number(json_array_get(members, i), "node"), NULL);
    }
}

/* ---- the cluster, MEM-18 ---- */

/* A list of node numbers as a set of rows. */
static uint32_t rows_of(const struct view *v, const json_t *list)
{
    uint32_t rows = 0;

    for (size_t i = 0; i < v->nodes_n; i++) {
        rows |= (uint32_t)has_node(list, field_number(v->nodes[i].json, "node")) << i;
    }
    return rows;
}

/* Applies the rule of the CAS to the nodes' reports. False: the members have changed during the
 * survey. */
static bool judge_by_reach(const struct view *v, const json_t *newest, struct verdict *ret)
{
    const json_t *placement = json_object_get(newest, "placement");
    struct cluster c = {.members_n = (uint32_t)v->nodes_n,
                        .groups_n = (uint32_t)json_array_size(placement),
                        .replication_factor = (uint32_t)field_number(newest, "replication_factor")};
    struct reach r = {0};

    if (c.groups_n == 0 || json_array_size(placement) > GROUPS_MAX) {
        return false;
    }
    c.returning.heirs = rows_of(v, json_object_get(newest, "returning"));
    c.returning.groups = (uint64_t)field_number(newest, "groups_returning");
    for (uint32_t g = 0; g < c.groups_n; g++) {
        const json_t *voters = json_object_get(json_array_get(placement, g), "voters");

        c.groups[g].voters = rows_of(v, voters);
        if ((size_t)__builtin_popcount(c.groups[g].voters) != json_array_size(voters)) {
            return false;
        }
    }
    for (size_t i = 0; i < v->nodes_n; i++) {
        const struct view_node *n = &v->nodes[i];
        const json_t *reaches = json_object_get(n->report->json, "reaches");
        uint64_t lacking = (uint64_t)field_number(n->report->is_up ? n->report->json : n->member,
                                                  "groups_lacking");

        r.live |= (uint32_t)field_flag(n->json, "live") << i;
        r.misses[i] = n->report->is_up ? ~rows_of(v, reaches)
                                       : rows_of(v, json_object_get(n->member, "misses"));
        for (uint32_t g = 0; g < c.groups_n; g++) {
            r.lacks[g] |= (uint32_t)(lacking >> g & 1) << i;
        }
    }
    *ret = (struct verdict){.state = condition_name(condition_of(&c, &r)),
                            .slots_unserved = condition_slots_unserved(&c, &r)};
    return true;
}

/* By what each node concludes for itself; whoever sees the most of the cluster counts. */
static struct verdict judge_by_conclusions(const struct view *v)
{
    struct verdict j = {.slots_unserved = SLOTS_N};
    int64_t voting = 0, voters = 1;
    bool is_whole = true;

    for (size_t i = 0; i < v->nodes_n; i++) {
        const struct node_report *r = v->nodes[i].report;

        if (r->is_up && r->slots_unserved < j.slots_unserved) {
            j.slots_unserved = r->slots_unserved;
        }
        if (r->may_vote) {
            voting++;
            voters =
                field_number(r->json, "voters") > voters ? field_number(r->json, "voters") : voters;
            is_whole &= field_is(r->json, "cluster_state", "whole");
        }
    }
    j.state = condition_name(j.slots_unserved != 0          ? CONDITION_NO_MAJORITY
                             : is_whole && voting >= voters ? CONDITION_WHOLE
                                                            : CONDITION_DEGRADED);
    return j;
}

static struct verdict judge_by_reports(const struct view *v)
{
    const json_t *newest = NULL;
    struct verdict j;

    for (size_t i = 0; i < v->nodes_n; i++) {
        const json_t *report = v->nodes[i].report->json;

        newest = field_number(report, "epoch") > field_number(newest, "epoch") ? report : newest;
    }
    return judge_by_reach(v, newest, &j) ? j : judge_by_conclusions(v);
}

/* No node of `avocado up` answers on its own machine. */
static struct verdict judge_by_processes(const struct survey *s)
{
    struct verdict j = {condition_name(CONDITION_NO_MAJORITY), NULL, SLOTS_N};

    for (size_t i = 0; i < s->nodes_n; i++) {
        if (s->nodes[i].process == NODE_ALIVE) {
            return j;
        }
    }
    if (s->has_disks) {
        j.advice = s->health != NULL ? NULL
                                     : "no replica runs, and their data is on their disks; "
                                       "'avocado up' starts them";
        return j;
    }
    j.state = condition_name(CONDITION_LOST);
    j.advice = s->health != NULL
                   ? NULL
                   : "no replica runs, and their data is lost; see 'avocado up --help'";
    return j;
}

static struct verdict judge_by_cas(const struct view *v)
{
    const json_t *health = v->survey->health;
    struct verdict j = {field_text(health, "state"), NULL,
                        field_unsigned(health, "slots_unserved")};
    bool awaits_reports = false, has_silent = false;

    if (j.state[0] == '\0') {
        return (struct verdict){
            unknown,
            v->silent_n == 0
                ? "no node reports its state, and the CAS does not answer"
                : "neither a node nor the CAS answers this machine; check its network first, "
                  "and do not restart running nodes",
            SLOTS_N};
    }
    for (size_t i = 0; i < v->nodes_n; i++) {
        const json_t *m = v->nodes[i].member;
        const bool is_loading = json_object_get(m, "loaded_percent") != NULL;

        if (field_is(m, "role", "voter") && !field_flag(m, "live")) {
            *(field_flag(m, "starting") && field_flag(m, "joined") && !is_loading ? &awaits_reports
                                                                                  : &has_silent) =
                true;
        }
    }
    if (strcmp(j.state, "no_majority") == 0 && awaits_reports && !has_silent) {
        j.state = unknown;
        j.advice = "the CAS or the nodes have just started; ask again in a few seconds";
    }
    return j;
}

static bool serves(const char *state)
{
    return strcmp(state, "whole") == 0 || strcmp(state, "degraded") == 0;
}

static bool is_rejoining(const struct view *v)
{
    bool any = false;

    for (size_t i = 0; i < v->nodes_n; i++) {
        any |= field_is(v->nodes[i].json, "state", "joining") ||
               field_flag(v->nodes[i].json, "standby");
    }
    return any && v->reports_n == v->nodes_n && !view_is_unsettled(v->survey);
}

static const char *advice_of(const struct view *v, const struct verdict *j)
{
    const struct survey *s = v->survey;
    enum condition k = CONDITION_WHOLE;

    if (s->is_local && s->is_folder_full && strcmp(j->state, "whole") != 0) {
        return "the disk of this folder is full; make space, and leave the running nodes alone";
    }
    if (s->needs_recovery) {
        return "the CAS has lost its state; leave the machines running, and run 'avocado recover' "
               "with the owner's folder";
    }
    if (j->advice != NULL) {
        return j->advice;
    }
    /* The CAS knows more, such as whether there is a standby; but it may be some seconds behind. */
    if (field_is(s->health, "state", j->state) &&
        !field_is(s->health, "advice", condition_advice(CONDITION_DEGRADED))) {
        return field_text(s->health, "advice");
    }
    if (strcmp(j->state, "degraded") == 0 && is_rejoining(v)) {
        return "a node is joining: the cluster serves, but another failure may stop it; leave "
               "the running nodes alone";
    }
    while (k < CONDITION_LOST && strcmp(condition_name(k), j->state) != 0) {
        k++;
    }
    return condition_advice(k);
}

/* The worst alarm that means trouble for applications, even if every replica votes; or NULL. A node
 * with a full disk or full memory votes, and may yet lack the newest values. */
static json_t *pressing_alarm(const json_t *alarms)
{
    json_t *alarm;
    size_t i;

    json_array_foreach(alarms, i, alarm)
    {
        if (field_is(alarm, "severity", "critical") || field_is(alarm, "name", "GATEWAY SILENT") ||
            field_is(alarm, "name", "GATEWAY DOWN")) {
            return alarm;
        }
    }
    return NULL;
}

static const char *advice_beside(const json_t *alarms, const char *advice)
{
    return pressing_alarm(alarms) != NULL && strcmp(advice, condition_advice(CONDITION_WHOLE)) == 0
               ? "every replica votes, but an alarm needs attention now"
               : advice;
}

json_t *view_of(const struct survey *s)
{
    struct view v = {.survey = s};
    json_t *nodes = json_array(), *alarms;
    struct verdict j;
    int voting = 0;

    add_nodes(&v);
    j = v.reports_n > 0                                      ? judge_by_reports(&v)
        : s->is_local && v.silent_n > 0 && v.refusals_n == 0 ? judge_by_processes(s)
                                                             : judge_by_cas(&v);
    if (!serves(j.state) && !s->is_local && v.reports_n > 0 && v.silent_n > 0 &&
        serves(field_text(s->health, "state"))) {
        j.state = unknown;
        j.advice = "this machine reaches no quorum, but the CAS saw one within the last 7 s; nodes "
                   "have just failed, or the network is partitioned; do not restart running nodes";
    }
    /* Only the CAS can tell nodes that are out of reach from nodes that have lost their memory. */
    if (!serves(j.state) && field_is(s->health, "state", "lost")) {
        j = (struct verdict){condition_name(CONDITION_LOST), NULL, j.slots_unserved};
    }
    if (!serves(j.state) && j.slots_unserved == 0) {
        j.slots_unserved = SLOTS_N;
    }
    for (size_t i = 0; i < v.nodes_n; i++) {
        voting += field_flag(v.nodes[i].json, "ready");
        if (j.slots_unserved == SLOTS_N && strcmp(j.state, "lost") == 0) { /* No copy can end. */
            (void)json_object_del(v.nodes[i].json, "copied_percent");
        }
        (void)json_array_append_new(nodes, v.nodes[i].json);
    }
    alarms = view_alarms(&v);
    return json_pack("{s:s,s:O*,s:s,s:b,s:I,s:i,s:i,s:o,s:o,s:o,s:o}", "state", j.state,
                     "pressing_alarm", json_object_get(pressing_alarm(alarms), "name"), "advice",
                     advice_beside(alarms, advice_of(&v, &j)), "majority", serves(j.state),
                     "slots_unserved", (json_int_t)j.slots_unserved, "members", (int)v.nodes_n,
                     "voting", voting, "nodes", nodes, "alarms", alarms, "facts", view_facts(&v),
                     "not_shown", view_not_shown(&v));
}
