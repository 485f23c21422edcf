// SPDX-License-Identifier: Apache-2.0
#include "admin/kubernetes/rollout.h"

#include "admin/gateways.h"
#include "admin/kubernetes/api.h"
#include "admin/refusal.h"
#include "admin/status_health.h"
#include "admin/stop_rule.h"

#include <time.h>

enum { CAS_START_S = 45, RECENT_END_S = 60 };

static const char *name_of(const json_t *object)
{
    return kube_text(object, "metadata.name");
}

/* The first item of `list` that has this text at `path`. */
static const json_t *find(const json_t *list, const char *path, const char *text)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (strcmp(kube_text(json_array_get(list, i), path), text) == 0) {
            return json_array_get(list, i);
        }
    }
    return NULL;
}

int64_t rollout_replicas(const struct rollout *r, int set)
{
    return json_integer_value(kube_field(r->sets[set], "spec.replicas"));
}

static const json_t *pod_at(const struct rollout *r, int set, int64_t ordinal)
{
    char name[128];

    (void)snprintf(name, sizeof(name), "%s-%lld", name_of(r->sets[set]), (long long)ordinal);
    return find(r->pods, "metadata.name", name);
}

/* Goes by the address, because a pod's node number need not be its ordinal. */
static const json_t *member_of(const struct rollout *r, const json_t *pod)
{
    return find(json_object_get(r->health, "nodes"), "address", kube_text(pod, "status.podIP"));
}

/* ---- readiness ---- */

static const json_t *condition(const json_t *pod, const char *type)
{
    return find(kube_field(pod, "status.conditions"), "type", type);
}

static const json_t *own_status(const json_t *pod)
{
    return kube_own_container(pod, "status.containerStatuses");
}

/* When a host falls silent, Kubernetes changes Ready but not ContainersReady. Minutes later it
 * deletes the pod, which then stays until the host confirms its end. */
static enum err check_host(const json_t *pod, struct explain *why)
{
    const json_t *ready = condition(pod, "Ready");

    if (field_is(ready, "status", "False") &&
        ((!field_is(ready, "reason", "ReadinessGatesNotReady") &&
          field_is(condition(pod, "ContainersReady"), "status", "True")) ||
         field_is(condition(pod, "DisruptionTarget"), "reason", "DeletionByTaintManager"))) {
        explain(why,
                "machine %s of pod %s does not answer; see 'kubectl get nodes', and taint the "
                "machine as out of service if it is off for good",
                kube_text(pod, "spec.nodeName"), name_of(pod));
        return ERR_POLICY;
    }
    return OK;
}

/* Takes the paths of the containers and of their statuses. */
static enum err check_containers(const json_t *pod, const char *specs, const char *statuses,
                                 struct explain *why)
{
    const json_t *container;
    size_t i;

    json_array_foreach(kube_field(pod, statuses), i, container)
    {
        const json_t *state = kube_field(container, "state.waiting");
        const char *name = field_text(container, "name");

        state = state != NULL ? state : kube_field(container, "state.terminated");
        if (state != NULL && !field_is(state, "reason", "ContainerCreating") &&
            !field_is(state, "reason", "PodInitializing") &&
            !field_is(state, "reason", "Completed")) {
            explain(why,
                    "container %s of pod %s does not start with image %s; correct the values or "
                    "roll back (%s: %s)",
                    name, name_of(pod),
                    field_text(find(kube_field(pod, specs), "name", name), "image"),
                    field_text(state, "reason"), field_text(state, "message"));
            return ERR_POLICY;
        }
    }
    return OK;
}

enum err rollout_check_pod(const json_t *pod, struct explain *why)
{
    const json_t *scheduled = condition(pod, "PodScheduled");

    TRY(check_host(pod, why));
    if (kube_is_terminating(pod)) {
        explain(why, "waiting for pod %s on machine %s to stop", name_of(pod),
                kube_text(pod, "spec.nodeName"));
        return ERR_UNAVAILABLE;
    }
    if (field_is(condition(pod, "Ready"), "status", "True")) {
        return OK;
    }
    if (field_is(scheduled, "status", "False")) {
        explain(why, "pod %s cannot be scheduled: %s", name_of(pod),
                field_text(scheduled, "message"));
        return strstr(why->text, "unbound immediate") != NULL ? ERR_UNAVAILABLE : ERR_POLICY;
    }
    TRY(check_containers(pod, "spec.initContainers", "status.initContainerStatuses", why));
    TRY(check_containers(pod, "spec.containers", "status.containerStatuses", why));
    explain(why, "waiting for pod %s to become ready", name_of(pod));
    return ERR_UNAVAILABLE;
}

/* Why the replica of this member has just ended, if it is not back; otherwise NULL. */
static const char *recent_end(const struct rollout *r, const json_t *member)
{
    const json_t *end;
    size_t i;

    json_array_foreach(json_object_get(r->health, "ends"), i, end)
    {
        if (field_number(end, "node") == field_number(member, "node") &&
            field_number(end, "ago_s") < RECENT_END_S && !field_flag(member, "live")) {
            return field_text(end, "why");
        }
    }
    return NULL;
}

/* Returns `otherwise` if there is no time at `path`. */
static int64_t seconds_at(const json_t *object, const char *path, int64_t otherwise)
{
    struct tm at = {0};

    return strptime(kube_text(object, path), "%Y-%m-%dT%H:%M:%SZ", &at) == NULL ? otherwise
                                                                                : timegm(&at);
}

/* A pod may also be unready because of another container. */
static bool has_run_long_unready(const struct rollout *r, const json_t *pod)
{
    return !field_flag(own_status(pod), "ready") &&
           r->now_s - seconds_at(own_status(pod), "state.running.startedAt", r->now_s) >
               CAS_START_S;
}

static enum err check_ordinal(const struct rollout *r, int set, int64_t ordinal,
                              struct explain *why)
{
    const json_t *pod = pod_at(r, set, ordinal), *member = member_of(r, pod);
    const json_t *refusal = set == ROLLOUT_NODES ? refusal_of_node(r->health, ordinal + 1) : NULL;
    struct explain text;
    enum err err;

    if (pod == NULL) {
        explain(why, "waiting for Kubernetes to create pod %s-%lld", name_of(r->sets[set]),
                (long long)ordinal);
        return ERR_UNAVAILABLE;
    }
    err = rollout_check_pod(pod, why);
    if (err != ERR_UNAVAILABLE || kube_is_terminating(pod)) {
        return err;
    }
    if (refusal != NULL) {
        explain(why, "pod %s cannot join: %s", name_of(pod), refusal_explain(refusal, &text));
        return ERR_POLICY;
    }
    if (recent_end(r, member) != NULL) {
        explain(why,
                "the replica in pod %s has failed (%s); see 'kubectl logs %s', "
                "and roll back if the image is new",
                name_of(pod), recent_end(r, member), name_of(pod));
        return ERR_POLICY;
    }
    if (gateways_failure(gateways_state(member)) != NULL) {
        explain(why, "the gateway in pod %s %s", name_of(pod),
                gateways_failure(gateways_state(member)));
        return ERR_POLICY;
    }
    if (set != ROLLOUT_NODES && r->health != NULL && has_run_long_unready(r, pod)) {
        explain(why,
                "the CAS in pod %s does not join the others; see 'kubectl logs %s', "
                "and roll back if the image is new",
                name_of(pod), name_of(pod));
        return ERR_POLICY;
    }
    if (member != NULL &&
        (field_number(member, "copied_percent") > 0 || field_number(member, "loaded_percent") > 0 ||
         !status_health_serves(r->health))) {
        explain(why, "waiting for pod %s: %s", name_of(pod), field_text(r->health, "advice"));
    }
    return err;
}

enum err rollout_check_pods(const struct rollout *r, struct explain *why)
{
    enum err first = OK;
    const json_t *pod;
    size_t i;

    for (int set = 0; set < ROLLOUT_SETS; set++) {
        for (int64_t ordinal = 0; ordinal < rollout_replicas(r, set); ordinal++) {
            struct explain reason = {{0}};
            const enum err err = check_ordinal(r, set, ordinal, &reason);

            /* Other pods may merely wait for the one that cannot start. */
            if (first == OK || (err == ERR_POLICY && first != ERR_POLICY)) {
                first = err;
                *why = reason;
            }
        }
    }
    TRY(first);
    json_array_foreach(r->pods, i, pod)
    {
        if (kube_ordinal(name_of(pod), name_of(r->sets[ROLLOUT_NODES])) >=
            rollout_replicas(r, ROLLOUT_NODES)) {
            TRY(check_host(pod, why));
            explain(why, "waiting for pod %s to hand over its keys and stop", name_of(pod));
            return ERR_UNAVAILABLE;
        }
    }
    return OK;
}

bool rollout_cas_runs(const struct rollout *r)
{
    for (int set = 0; set < ROLLOUT_NODES; set++) {
        for (int64_t ordinal = 0; ordinal < rollout_replicas(r, set); ordinal++) {
            if (kube_field(own_status(pod_at(r, set, ordinal)), "state.running") == NULL) {
                return false;
            }
        }
    }
    return true;
}

/* The callers check the CAS themselves, because the pod that is to stop may be its member. */
static enum err check_members(const struct rollout *r, struct explain *why)
{
    const unsigned considered = STOP_LOST_KEYS | STOP_UNHEALTHY | STOP_FEW_REPLICAS | STOP_FIRMWARE;
    struct explain reason;
    const enum stop_obstacle obstacle = stop_rule(r->health, STOP_ANY_NODE, considered, &reason);

    if (obstacle == STOP_ALLOWED) {
        return OK;
    }
    if (obstacle == STOP_FEW_REPLICAS) {
        explain(why, "a restart needs three replicas of each key; run 'avocado member factor 3'");
        return ERR_POLICY;
    }
    explain(why, "waiting for a healthy cluster: %s", reason.text);
    return ERR_UNAVAILABLE;
}

enum err rollout_check_spare(const struct rollout *r, struct explain *why)
{
    TRY(rollout_check_pods(r, why));
    if (field_number(r->health, "cas_voters_live") < 3) {
        explain(why, "waiting for all members of the CAS to vote");
        return ERR_UNAVAILABLE;
    }
    return check_members(r, why);
}

bool rollout_serves(const struct rollout *r)
{
    for (int64_t ordinal = 0; ordinal < rollout_replicas(r, ROLLOUT_NODES); ordinal++) {
        const json_t *pod = pod_at(r, ROLLOUT_NODES, ordinal);

        if (rollout_check_pod(pod, &(struct explain){{0}}) == OK &&
            strcmp(gateways_state(member_of(r, pod)), "serving") == 0) {
            return !field_flag(r->health, "paused");
        }
    }
    return false;
}

enum err rollout_check_backups(const struct rollout *r, struct explain *why)
{
    const json_t *failure;
    const char *step;

    if (field_number(r->health, "backup_every_s") == 0 || field_flag(r->health, "paused")) {
        return OK;
    }
    json_object_foreach(json_object_get(r->health, "backup_failures"), step, failure)
    {
        explain(why, "backups fail (%s), and are tried again: %s", step,
                field_text(failure, "error"));
        return ERR_POLICY;
    }
    if (!field_is(r->health, "backup_obstacle", "")) {
        explain(why, "no backups are taken: %s", field_text(r->health, "backup_obstacle"));
        return ERR_POLICY;
    }
    if (field_number(r->health, "backup_at") == 0 && !field_flag(r->health, "backup_missing")) {
        explain(why, "waiting for the first backup");
        return ERR_UNAVAILABLE;
    }
    if (field_flag(r->health, "backup_overdue")) {
        explain(why, "the last backup is missing or too old; see 'kubectl logs' of the CAS");
        return ERR_POLICY;
    }
    return OK;
}

/* ---- replacing pods ---- */

static bool has_former_template(const struct rollout *r, int set, const json_t *pod)
{
    return strcmp(kube_text(pod, "metadata.labels.controller-revision-hash"),
                  kube_text(r->sets[set], "status.updateRevision")) != 0;
}

static bool is_outdated(const struct rollout *r, int set, const json_t *pod)
{
    const json_t *member = member_of(r, pod);

    return has_former_template(r, set, pod) ||
           (field_number(member, "workers") != 0 &&
            field_number(member, "workers") < field_number(r->health, "shards")) ||
           (field_number(member, "host_memory") != 0 &&
            (field_number(member, "host_memory") < field_number(r->health, "host_memory") ||
             field_number(member, "enclave_memory") < field_number(r->health, "enclave_memory")));
}

/* A pod that is merely unready may hold the last copy of the data. One that has not passed its
 * startup probe, or whose replica has ended, holds nothing in memory that the cluster counts on. */
static bool is_broken(const struct rollout *r, int set, const json_t *pod)
{
    return has_former_template(r, set, pod) &&
           ((!field_flag(own_status(pod), "started") && !field_flag(member_of(r, pod), "ready")) ||
            (status_health_serves(r->health) && recent_end(r, member_of(r, pod)) != NULL));
}

static const json_t *next_pod(const struct rollout *r,
                              bool (*matches)(const struct rollout *r, int set, const json_t *pod))
{
    for (int set = 0; set < ROLLOUT_SETS; set++) {
        for (int64_t ordinal = rollout_replicas(r, set) - 1; ordinal >= 0; ordinal--) {
            const json_t *pod = pod_at(r, set, ordinal);

            if (pod != NULL && !kube_is_terminating(pod) && matches(r, set, pod)) {
                return pod;
            }
        }
    }
    return NULL;
}

const json_t *rollout_next_outdated(const struct rollout *r)
{
    return next_pod(r, is_outdated);
}

/* A pod that is not ready may go, too, if all replicas and all other members of the CAS work. Its
 * gateway or its CAS may be what the new template repairs. */
static bool is_unready_and_spare(const struct rollout *r, int set, const json_t *pod)
{
    struct explain unused;

    for (int other = 0; other < ROLLOUT_SETS; other++) {
        for (int64_t ordinal = 0; ordinal < rollout_replicas(r, other); ordinal++) {
            const json_t *p = pod_at(r, other, ordinal);
            const bool works = other == ROLLOUT_NODES
                                   ? !kube_is_terminating(p) && field_flag(own_status(p), "started")
                                   : rollout_check_pod(p, &unused) == OK;

            if (p != pod && !works) {
                return false;
            }
        }
    }
    return has_former_template(r, set, pod) && rollout_check_pod(pod, &unused) != OK &&
           check_members(r, &unused) == OK;
}

const json_t *rollout_next_broken(const struct rollout *r)
{
    const json_t *pod = next_pod(r, is_broken);

    return pod != NULL ? pod : next_pod(r, is_unready_and_spare);
}

/* ---- stopping ---- */

static int64_t deleted_at(const json_t *pod)
{
    return seconds_at(pod, "metadata.deletionTimestamp", INT64_MAX) -
           json_integer_value(kube_field(pod, "metadata.deletionGracePeriodSeconds"));
}

/* The readiness of the whole pod would not do: its sidecar may end as soon as it is deleted. */
static bool node_serves(const json_t *pod)
{
    return field_flag(own_status(pod), "ready") && check_host(pod, &(struct explain){{0}}) == OK;
}

/* The CAS learns of a stop only afterwards, so pods that are deleted together need an order. Those
 * that serve nobody go first. The others also wait for all gateways, to keep the Service filled. */
static bool has_turn(const struct rollout *r, int64_t ordinal)
{
    const json_t *own = pod_at(r, ROLLOUT_NODES, ordinal);

    for (int64_t i = 0; i < rollout_replicas(r, ROLLOUT_NODES); i++) {
        const json_t *other = pod_at(r, ROLLOUT_NODES, i);
        const bool is_earlier =
            kube_is_terminating(other) && (deleted_at(other) < deleted_at(own) ||
                                           (deleted_at(other) == deleted_at(own) && i < ordinal));

        if (node_serves(own) == node_serves(other) ? is_earlier : node_serves(own)) {
            return false;
        }
    }
    return true;
}

/* Such a replica is itself what the cluster lacks, so waiting for good health would never end. */
static bool is_out_of_service(const struct rollout *r, const json_t *pod)
{
    return !field_flag(member_of(r, pod), "ready") &&
           (!field_flag(own_status(pod), "started") ||
            (r->health != NULL && !field_is(r->health, "state", "no_majority")));
}

bool rollout_may_stop(const struct rollout *r, int64_t ordinal)
{
    const json_t *own = pod_at(r, ROLLOUT_NODES, ordinal), *member = member_of(r, own);
    const int64_t node = member == NULL ? ordinal + 1 : field_number(member, "node");
    struct explain unused;

    if (is_out_of_service(r, own)) {
        return !node_serves(own) || has_turn(r, ordinal);
    }
    /* A deletion cannot be refused, so only the obstacles that pass with time count. */
    return has_turn(r, ordinal) &&
           stop_rule(r->health, node, STOP_LOST_KEYS | STOP_UNHEALTHY, &unused) == STOP_ALLOWED;
}

/* ---- scaling down ---- */

static bool stays(const struct rollout *r, const json_t *member)
{
    for (int64_t ordinal = 0; ordinal < rollout_replicas(r, ROLLOUT_NODES); ordinal++) {
        if (member_of(r, pod_at(r, ROLLOUT_NODES, ordinal)) == member) {
            return true;
        }
    }
    return false;
}

json_t *rollout_other_surplus(const struct rollout *r, int64_t node)
{
    json_t *others = json_array();
    const json_t *member;
    bool is_member = false;
    size_t i;

    json_array_foreach(json_object_get(r->health, "nodes"), i, member)
    {
        if (field_number(member, "node") == node) {
            is_member = true;
        } else if (!stays(r, member)) {
            (void)json_array_append(others, json_object_get(member, "node"));
        }
    }
    if (!is_member) {
        json_decref(others);
        return NULL;
    }
    return others;
}

int64_t rollout_next_wanted_back(const struct rollout *r)
{
    for (int64_t ordinal = 0; ordinal < rollout_replicas(r, ROLLOUT_NODES); ordinal++) {
        const json_t *pod = pod_at(r, ROLLOUT_NODES, ordinal), *member = member_of(r, pod);

        if (kube_is_terminating(pod) && field_flag(member, "leaving") &&
            field_flag(member, "live")) {
            return field_number(member, "node");
        }
    }
    return 0;
}

enum err rollout_next_surplus(const struct rollout *r, int64_t *ret, struct explain *why)
{
    const int64_t wanted = rollout_replicas(r, ROLLOUT_NODES);
    const json_t *item, *surplus = NULL;
    int64_t staying = 0;
    size_t i;

    *ret = 0;
    if (wanted < field_number(r->health, "replication_factor")) {
        explain(why, "%lld nodes cannot hold %lld replicas of each key; scale up again",
                (long long)wanted, (long long)field_number(r->health, "replication_factor"));
        return ERR_POLICY;
    }
    json_array_foreach(json_object_get(r->health, "nodes"), i, item)
    {
        staying += stays(r, item) && field_flag(item, "live");
        surplus =
            !stays(r, item) && (surplus == NULL || !field_flag(item, "live")) ? item : surplus;
    }
    if (staying < wanted) { /* A member without a pod may be one that restarts. */
        return OK;
    }
    if (surplus == NULL) {
        *ret = json_integer_value(json_array_get(json_object_get(r->health, "absent"), 0));
        return OK;
    }
    if (field_flag(surplus, "live") && !field_is(r->health, "state", "whole")) {
        return OK;
    }
    *ret = field_number(surplus, "node");
    return OK;
}
