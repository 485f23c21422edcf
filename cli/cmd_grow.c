// SPDX-License-Identifier: Apache-2.0
/*
 * avocado grow: raises memory, value_max and the numbers of groups and workers while the cluster
 * serves. What is done already is read from the CAS, so the command may be killed and given again.
 */
#include "admin/order_estimate.h"
#include "admin/policy_edit.h"
#include "admin/supervisor/found.h"
#include "admin/supervisor/machine/machine.h"
#include "admin/supervisor/room.h"
#include "admin/upgrade/roll.h"
#include "admin/upgrade/split_forecast.h"
#include "cli/commands.h"
#include "cli/grow_report.h"
#include "common/arithmetic.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "trusted/config/explain.h"
#include "trusted/membership/sizes.h"

#include <errno.h>
#include <inttypes.h>
#include <stdcountof.h>
#include <stdlib.h>

/* Takes `body` over. NULL: see the roll's trouble. */
static json_t *ask(struct roll *r, const char *path, json_t *body)
{
    const struct cas_link_ask q = {body == NULL ? "GET" : "POST", path, body, CAS_LINK_TIMEOUT};
    struct explain why = {{0}};
    json_t *answer = NULL;
    enum err err = cas_link_call(&r->cas, &q, &answer, &why);

    if (err != OK) {
        (void)roll_fail(r,
                        err == ERR_USAGE    ? CLI_USAGE
                        : err == ERR_POLICY ? CLI_REFUSED
                                            : CLI_UNAVAILABLE,
                        err_name(err), "%s", why.text);
    }
    return err == OK ? answer : NULL;
}

static bool tell(struct roll *r, const char *path, json_t *body)
{
    json_t *answer = ask(r, path, body);

    json_decref(answer);
    return answer != NULL;
}

/* A member that has not reported its memory may be about to. */
static bool is_due(const struct roll *r, const json_t *member)
{
    const struct limits *wanted = &((const struct growth *)r)->wanted;

    if (field_unsigned(member, "workers") < ((const struct growth *)r)->shards) {
        return true;
    }
    return field_number(member, "host_memory") != 0 &&
           (field_unsigned(member, "host_memory") < wanted->host_memory ||
            field_unsigned(member, "enclave_memory") < wanted->enclave_memory);
}

static uint64_t or_else(uint64_t wish, uint64_t now)
{
    return wish != 0 ? wish : now;
}

static bool adds_workers(const struct growth *g)
{
    return g->wanted.workers > g->now.workers;
}

/* Each worker takes a fixed part of the enclave memory. That is added unless every node would stay
 * half empty. The sum starts from what the nodes run with, so a repeated command adds it once. */
static uint64_t enclave_memory_for_workers(const struct growth *g, const json_t *members)
{
    const uint32_t groups = (uint32_t)g->wanted.groups, workers = (uint32_t)g->wanted.workers;
    const uint64_t fixed = sizes_enclave_for_groups(groups, workers);
    const uint64_t added = fixed - sizes_enclave_for_groups(groups, (uint32_t)g->now.workers);
    uint64_t need =
        greater(fixed, sizes_enclave_for_values((uint32_t)g->wanted.value_max, workers));
    const json_t *member;
    size_t i;

    json_array_foreach(members, i, member)
    {
        const uint64_t running = field_unsigned(member, "enclave_memory");

        if (field_unsigned(member, "enclave_in_use") + added > running / 2) {
            need = greater(need, running + added);
        }
    }
    return greater(need, g->now.enclave_memory);
}

static void read_limits(struct growth *g, const json_t *cluster)
{
    const struct limits *now = &g->now;
    struct limits *w = &g->wanted;
    const bool names_enclave_memory = w->enclave_memory != 0;

    g->now = (struct limits){field_unsigned(cluster, "host_memory"),
                             field_unsigned(cluster, "enclave_memory"),
                             field_unsigned(cluster, "value_max"),
                             field_unsigned(cluster, "groups"), field_unsigned(cluster, "shards")};
    *w = (struct limits){or_else(w->host_memory, now->host_memory),
                         or_else(w->enclave_memory, now->enclave_memory),
                         or_else(w->value_max, now->value_max), or_else(w->groups, now->groups),
                         or_else(w->workers, now->workers)};
    if (adds_workers(g) && !names_enclave_memory) {
        w->enclave_memory = enclave_memory_for_workers(g, json_object_get(cluster, "members"));
    }
}

static bool read_cluster(struct growth *g)
{
    json_t *cluster = ask(&g->roll, "/v1/members", NULL);
    const json_t *members = json_object_get(cluster, "members");
    struct limits *w = &g->wanted;

    if (cluster == NULL) {
        return false;
    }
    read_limits(g, cluster);
    g->shards = (uint32_t)g->now.workers;
    g->least_enclave_memory = g->now.enclave_memory;
    g->factor = (uint32_t)field_number(cluster, "replication_factor");
    g->has_hash_tags = field_flag(cluster, "hash_tags");
    g->forecast = split_forecast_make(cluster, w->groups, g->wants_hash_tags);
    g->nodes = (uint32_t)json_array_size(members);
    for (size_t i = 0; i < g->nodes; i++) {
        const json_t *member = json_array_get(members, i);

        g->has_due_nodes |= is_due(&g->roll, member) || adds_workers(g);
        g->least_enclave_memory = lesser(
            g->least_enclave_memory, or_else(field_unsigned(member, "enclave_memory"), UINT64_MAX));
    }
    g->members = json_deep_copy(members);
    json_decref(cluster);
    if (g->nodes == 0) {
        return roll_fail(&g->roll, CLI_UNAVAILABLE, "UNAVAILABLE",
                         "the cluster is not founded yet: its machines have to run 'avocado join'");
    }
    return true;
}

/* Writes these limits into the policy, from which the CAS puts them in force (GROW-2). */
static bool set_limits(struct growth *g, uint64_t value_max)
{
    static const char *const keys[] = {"host_memory", "enclave_memory", "value_max"};
    const uint64_t sizes[] = {g->wanted.host_memory, g->wanted.enclave_memory, value_max};
    struct roll *r = &g->roll;
    json_t *in_force = ask(r, "/v1/policy", NULL);
    char *text;
    bool good;

    if (in_force == NULL) {
        return false;
    }
    text = policy_edit_next(field_text(in_force, "text"));
    json_decref(in_force);
    for (size_t i = 0; text != NULL && i < countof(keys); i++) {
        char *next = policy_edit_size(text, keys[i], sizes[i]);

        free(text);
        text = next;
    }
    if (text == NULL) {
        return roll_fail(r, CLI_REFUSED, "POLICY",
                         "the policy's `configuration` is not written as a block; change it with "
                         "'avocado policy edit', and then say 'avocado grow'");
    }
    good = tell(r, "/v1/policy", json_pack("{s:s,s:b}", "policy", text, "limits", true));
    if (good && r->folder.fd >= 0 &&
        !replace_file(r->folder.fd, "policy.yaml", 0600, text, strlen(text))) {
        cli_error("policy.yaml in %s cannot be written: %s", r->dir, strerror(errno));
    }
    free(text);
    return good;
}

static bool has_epoch(struct roll *r, void *epoch, struct explain *why)
{
    explain(why, "the new configuration is on its way");
    return field_number(r->status, "epoch") >= *(int64_t *)epoch && roll_is_whole(r, NULL, why);
}

/* The supervisor of a local cluster may still speak of the configuration before. */
static bool wait_whole(struct roll *r)
{
    json_t *cluster = ask(r, "/v1/members", NULL);
    int64_t epoch = field_number(cluster, "epoch");

    json_decref(cluster);
    return cluster != NULL && roll_wait(r, has_epoch, &epoch);
}

/* The CAS knows the machine of each node, but not that the nodes of `avocado up` share one. */
static bool check_shared_machine(struct growth *g)
{
    const uint64_t need = g->nodes * g->wanted.enclave_memory;
    char each[ROOM_SIZE], all[ROOM_SIZE];
    struct quota q;

    quota_of_process(&q);
    if (!g->roll.is_local || q.memory == 0 || g->wanted.enclave_memory <= g->now.enclave_memory ||
        need <= q.memory) {
        return true;
    }
    return roll_fail(&g->roll, CLI_REFUSED, "POLICY",
                     "%u nodes with %s of enclave memory each could not start on this "
                     "machine, which has %s; ask for less",
                     g->nodes, room_size(g->wanted.enclave_memory, each), room_size(q.memory, all));
}

static bool restart_due_nodes(struct growth *g)
{
    struct roll *r = &g->roll;

    for (size_t i = 0; i < g->nodes; i++) {
        if (is_due(r, json_array_get(json_object_get(r->status, "members"), i))) {
            return (!r->is_local || roll_prepare_local(r)) && roll_machines(r);
        }
    }
    return true;
}

/* One restart brings both memory and workers, unless some step needs the memory before it. */
static bool can_restart_later(const struct growth *g, const json_t *members)
{
    const struct limits *w = &g->wanted;
    const json_t *member;
    size_t i;

    json_array_foreach(members, i, member)
    {
        if (field_unsigned(member, "workers") < g->shards) {
            return false;
        }
    }
    return adds_workers(g) && w->groups == g->now.groups && w->value_max == g->now.value_max &&
           g->least_enclave_memory >=
               sizes_enclave_for_groups((uint32_t)w->groups, (uint32_t)w->workers);
}

static bool raise_memory(struct growth *g)
{
    struct roll *r = &g->roll;

    if (!check_shared_machine(g) || (g->has_due_nodes && !roll_check(r))) {
        return false;
    }
    if ((g->wanted.host_memory != g->now.host_memory ||
         g->wanted.enclave_memory != g->now.enclave_memory) &&
        !set_limits(g, g->now.value_max)) {
        return false;
    }
    return wait_whole(r) &&
           (can_restart_later(g, json_object_get(r->status, "members")) || restart_due_nodes(g));
}

/* GROW-19, GROW-21 */
static bool add_workers(struct growth *g)
{
    struct roll *r = &g->roll;
    json_t *cluster = ask(r, "/v1/members", NULL);
    /* An interrupted command may have announced the split that has just ended. */
    const bool is_split = field_unsigned(cluster, "shards") == g->wanted.workers;

    json_decref(cluster);
    if (!is_split &&
        !tell(r, "/v1/member",
              json_pack("{s:s,s:I,s:b}", "do", "workers", "workers", (json_int_t)g->wanted.workers,
                        "hash_tags", g->wants_hash_tags && !g->forecast.has_workers))) {
        return false;
    }
    if (!wait_whole(r)) {
        return false;
    }
    g->shards = (uint32_t)g->wanted.workers;
    roll_tell(r, "the keys are divided among %u workers, which each node gets when it restarts\n",
              g->shards);
    return restart_due_nodes(g);
}

static bool split(struct growth *g)
{
    return tell(&g->roll, "/v1/member",
                json_pack("{s:s,s:I,s:b,s:b}", "do", "split", "groups",
                          (json_int_t)g->wanted.groups, "hash_tags", g->wants_hash_tags, "force",
                          g->is_forced));
}

static bool check_hash_tags(struct growth *g)
{
    if (!g->wants_hash_tags || g->has_hash_tags) {
        return true;
    }
    if (g->forecast.is_divided) {
        return roll_fail(&g->roll, CLI_REFUSED, "POLICY",
                         "the keys are already divided without hash tags; restore a backup into a "
                         "cluster that was created with --hash-tags");
    }
    if (g->forecast.has_workers && g->wanted.groups == g->now.groups) {
        return roll_fail(&g->roll, CLI_USAGE, "USAGE",
                         "with several workers, --hash-tags matters only for groups; add --groups");
    }
    return g->wanted.groups != g->now.groups || adds_workers(g) ||
           roll_fail(&g->roll, CLI_USAGE, "USAGE",
                     "--hash-tags takes effect with a split; add --groups or --workers");
}

static bool will_split(const struct growth *g)
{
    return cluster_split_fits((uint32_t)g->now.groups, (uint32_t)g->wanted.groups, 1);
}

static json_t *send_order(const void *roll, json_t *request)
{
    const struct cas_link_ask q = {"POST", "/v1/member", request, CAS_LINK_TIMEOUT};
    struct explain why = {{0}};
    json_t *answer = NULL;
    const enum err err = cas_link_call(&((const struct roll *)roll)->cas, &q, &answer, &why);

    if (err != OK) {
        return json_pack("{s:s,s:s}", "status", err_name(err), "why", why.text);
    }
    (void)json_object_set_new(answer, "status", json_string("OK"));
    return answer;
}

/* GROW-25: afterwards their number would be fixed. */
static bool adds_workers_first(const struct growth *g)
{
    return g->forecast.has_workers && g->wants_hash_tags && !g->has_hash_tags;
}

/* Follows the steps of grow(). */
static void estimate_restarts(const struct growth *g, json_t *estimate)
{
    const uint32_t groups = (uint32_t)g->wanted.groups;
    const uint64_t fixed = sizes_enclave_for_groups(groups, (uint32_t)g->now.workers);
    const uint64_t next = sizes_enclave_for_groups(groups, (uint32_t)g->wanted.workers);
    const json_t *member;
    size_t i;

    json_array_foreach(g->members, i, member)
    {
        const bool for_memory = is_due(&g->roll, member) && !can_restart_later(g, g->members);
        const struct order_restarts r = {.before_split = (uint64_t)for_memory +
                                                         (adds_workers(g) && adds_workers_first(g)),
                                         .after_split = adds_workers(g) && !adds_workers_first(g),
                                         .enclave_memory = g->wanted.enclave_memory,
                                         .fixed_before = fixed,
                                         .fixed_added = greater(next, fixed) - fixed};

        order_estimate_add_restarts(estimate, member, &r);
    }
}

/* Prints what growing will cost, and returns the answer of the CAS. */
static json_t *preview(const struct growth *g)
{
    const struct limits *w = &g->wanted;
    json_t *order = json_pack("{s:s,s:b,s:b}", "do", "grow", "hash_tags", g->wants_hash_tags,
                              "force", g->is_forced);
    json_t *answer;

    field_set_unsigned(order, "host_memory", w->host_memory);
    field_set_unsigned(order, "enclave_memory", w->enclave_memory);
    field_set_unsigned(order, "value_max", w->value_max);
    field_set_unsigned(order, "groups", w->groups);
    field_set_unsigned(order, "workers", w->workers);
    answer = order_estimate(g->roll.cli, order, send_order, &g->roll);
    json_decref(order);
    estimate_restarts(g, json_object_get(answer, "estimate"));
    if (g->roll.cli->json) {
        return answer;
    }
    if (will_split(g)) {
        split_forecast_print(&g->forecast);
    }
    if (field_is(answer, "status", "OK") && adds_workers(g)) {
        grow_print_workers(g);
    }
    if (field_is(answer, "status", "OK") && g->has_due_nodes) {
        cli_print("The nodes restart one at a time, and each copies its data back. Memory cannot "
                  "be lowered again.\n");
    }
    if (field_is(answer, "status", "OK") && w->value_max > g->now.value_max) {
        cli_print("The largest value rises without a restart, and cannot be lowered again.\n");
    }
    if (g->is_dry_run || memcmp(w, &g->now, sizeof(*w)) != 0) {
        order_estimate_print(json_object_get(answer, "estimate"));
    }
    return answer;
}

static int report_refusal(struct cli *c, const json_t *answer)
{
    const char *status = field_text(answer, "status");
    const int code = strcmp(status, "POLICY") == 0 ? CLI_REFUSED : CLI_UNAVAILABLE;

    return cli_fail(c, strcmp(status, "USAGE") == 0 ? CLI_USAGE : code, status, "%s",
                    field_text(answer, "why"));
}

static int report_dry_run(struct growth *g, const json_t *answer)
{
    struct roll *r = &g->roll;
    const char *status = field_text(answer, "status");
    json_t *result;

    if (strcmp(status, "OK") != 0) {
        return report_refusal(r->cli, answer);
    }
    if (!check_shared_machine(g) || (g->has_due_nodes && !roll_check(r))) {
        return roll_report(r);
    }
    result = json_object();
    if (will_split(g)) {
        (void)json_object_set_new(result, "forecast", split_forecast_json(&g->forecast));
    }
    return order_estimate_conclude(r->cli, answer, result);
}

static bool grow(struct growth *g)
{
    const struct limits *now = &g->now, *wanted = &g->wanted;
    struct roll *r = &g->roll;
    const bool workers_first = adds_workers_first(g);

    /* What can never be had is left to the CAS to refuse, before anything else is done. */
    if ((wanted->value_max < now->value_max && !set_limits(g, wanted->value_max)) ||
        (wanted->groups != now->groups && !will_split(g) && !split(g)) || !raise_memory(g)) {
        return false;
    }
    if (wanted->value_max != now->value_max &&
        !(set_limits(g, wanted->value_max) && wait_whole(r))) {
        return false;
    }
    if (workers_first && adds_workers(g) && !(add_workers(g) && wait_whole(r))) {
        return false;
    }
    if (wanted->groups != now->groups) {
        if (!split(g)) {
            return false;
        }
        roll_tell(r, "the keys are in %" PRIu64 " groups, which move to their nodes\n",
                  wanted->groups);
        if (!wait_whole(r)) {
            return false;
        }
    }
    return workers_first || !adds_workers(g) || add_workers(g);
}

static int run(struct growth *g)
{
    struct roll *r = &g->roll;
    json_t *answer;

    if (!read_cluster(g) || !check_hash_tags(g)) {
        return roll_report(r);
    }
    answer = preview(g);
    /* Nothing is raised for the sake of workers that the cluster cannot get. */
    if (g->is_dry_run ||
        (g->wanted.workers != g->now.workers && !field_is(answer, "status", "OK"))) {
        const int code = g->is_dry_run ? report_dry_run(g, answer) : report_refusal(r->cli, answer);

        json_decref(answer);
        return code;
    }
    /* Each step is checked when it is due, which may be after the cluster has become healthy. */
    if (field_is(answer, "status", "OK") && will_split(g) && !g->forecast.is_divided &&
        !g->forecast.uses_hash_tags) {
        found_warn_of_division("this split divides the keys");
    }
    json_decref(answer);
    if (grow(g)) {
        return grow_report(g);
    }
    return r->restarted == 0 && r->trouble.code != CLI_UNAVAILABLE
               ? roll_report(r)
               : cli_fail(r->cli, r->trouble.code, r->trouble.name,
                          "%s; %d nodes are restarted. The same command goes on from there",
                          r->trouble.text, r->restarted);
}

int cmd_grow(struct cli *c, int argc, char **argv)
{
    const uint64_t mib = UINT64_C(1) << 20;
    struct growth g = {
        .roll = {.cli = c, .folder = {.fd = -1}, .is_due = is_due, .is_for_replicas = true}};
    struct limits *w = &g.wanted;
    struct option_spec specs[OWNER_OPTIONS + 9] = {
        [OWNER_OPTIONS] = {"host-memory", "BYTES", "each node's memory for values, e.g. 8G",
                           OPTION_BYTES, &w->host_memory, 8 * mib, mib << 24, NULL},
        {"enclave-memory", "BYTES", "each node's memory for its index and clients", OPTION_BYTES,
         &w->enclave_memory, 8 * mib, mib << 20, NULL},
        {"value-max", "BYTES", "largest value", OPTION_BYTES, &w->value_max, 1, VALUE_MAX, NULL},
        {"groups", "G", "split the keys into G groups, which all nodes share, e.g. 16",
         OPTION_NUMBER, &w->groups, 1, GROUPS_MAX, NULL},
        {"workers", "W", "worker threads of each node, a multiple of the present number",
         OPTION_NUMBER, &w->workers, 1, SHARDS_MAX, NULL},
        HASH_TAGS_OPTION(&g.wants_hash_tags),
        FLAG_OPTION("dry-run", &g.is_dry_run,
                    "only print the cost of the change, and which operations it would make "
                    "faster or slower"),
        FLAG_OPTION("force", &g.is_forced, "split the keys even if the data would not fit"),
    };
    struct owner owner = {0};
    int rest, code;

    owner_options(&owner, specs);
    if (!cli_parse(c, &(struct cli_line){"grow", specs, 0, 0}, argc, argv, &rest, &code)) {
        return code;
    }
    g.roll.dir = owner_folder(&owner);
    code = g.roll.dir == NULL || machine_is_folder(g.roll.dir) ? roll_open_remote(&g.roll, &owner)
                                                               : roll_open_local(&g.roll, "grow");
    code = code == CLI_OK ? run(&g) : code;
    json_decref(g.members);
    roll_close(&g.roll);
    return code;
}
