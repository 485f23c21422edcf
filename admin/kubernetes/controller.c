// SPDX-License-Identifier: Apache-2.0
#include "admin/kubernetes/controller.h"

#include "admin/supervisor/capture.h"
#include "os/log.h"
#include "os/replace.h"

#include <errno.h>
#include <stdcountof.h>
#include <time.h>
#include <unistd.h>

enum { ARGUMENTS_MAX = 32, BUSY_PAUSE_S = 1, IDLE_PAUSE_S = 3 };

enum err controller_call(struct controller *c, const char *path, json_t *body, json_t **ret,
                         struct explain *why)
{
    const struct cas_link_ask request = {body == NULL ? "GET" : "POST", path, body,
                                         CONTROLLER_ANSWER_MS};
    json_t *response = NULL;

    TRY(cas_link_call(&c->upgrade.roll.cas, &request, &response, why));
    response = kube_hold(c->kube, response);
    if (ret != NULL) {
        *ret = response;
    }
    return OK;
}

enum err controller_command(struct controller *c, json_t *arguments, const char *input,
                            struct explain *why)
{
    const char *argv[ARGUMENTS_MAX + 1] = {"avocado"};
    const int here = open(".", O_PATH | O_DIRECTORY | O_CLOEXEC);
    char last[CAPTURE_LINE_MAX];
    bool has_succeeded;

    arguments = kube_hold(c->kube, arguments);
    (void)json_array_extend(
        arguments, kube_hold(c->kube, json_pack("[s,s,s+]", "--owner-key=owner.key", "--ca=ca.crt",
                                                "--cas=", field_text(c->settings, "cas"))));
    for (size_t i = 1; i < ARGUMENTS_MAX; i++) {
        argv[i] = json_string_value(json_array_get(arguments, i - 1));
    }
    has_succeeded = capture_last_line(here, argv, input, last);
    (void)close(here);
    /* The output of a command that succeeded may hold a password. */
    explain(why, "%s", has_succeeded ? "" : last);
    return has_succeeded ? OK : ERR_POLICY;
}

/* ---- observing ---- */

static enum err get(struct controller *c, const char *resource, const char *suffix, json_t **ret,
                    struct explain *why)
{
    return kube_call(c->kube, &(struct kube_request){"GET", resource, c->name, suffix, NULL}, ret,
                     why);
}

/* Only the list of members says which program and how much memory each node runs with. */
static enum err read_health(struct controller *c, struct explain *why)
{
    json_t *cluster, *health, *node;
    size_t i;

    TRY(controller_call(c, "/v1/health", NULL, &health, why));
    TRY(controller_call(c, "/v1/members", NULL, &cluster, why));
    if (field_number(health, "epoch") != field_number(cluster, "epoch")) {
        explain(why, "the membership is changing");
        return ERR_UNAVAILABLE;
    }
    json_array_foreach(json_object_get(health, "nodes"), i, node)
    {
        (void)json_object_update_missing(node,
                                         json_array_get(json_object_get(cluster, "members"), i));
    }
    c->seen.health = health;
    return OK;
}

static enum err connect_cas(struct controller *c, struct explain *why)
{
    const char *suffix = c->in_enclaves ? "-operator" : "-owner";
    const char *const names[] = {c->in_enclaves ? "operator.key" : "owner.key", "ca.crt"};
    const struct cas_link_files files = {field_text(c->settings, "cas"), names[1], names[0]};

    TRY(kube_read_secret(c->kube, c->name, suffix, &c->keys, why));
    for (size_t i = 0; i < countof(names); i++) {
        const char *text = field_text(c->keys.data, names[i]);

        if (text[0] == '\0') {
            explain(why, "waiting for the CAS to put %s into the Secret %s%s", names[i], c->name,
                    suffix);
            return ERR_NOT_FOUND;
        }
        if (!replace_file(AT_FDCWD, names[i], 0600 | REPLACE_NO_FLUSH, text, strlen(text))) {
            explain(why, "cannot write %s: %s", names[i], strerror(errno));
            return ERR_IO;
        }
    }
    TRY(cas_link_open_files(AT_FDCWD, &files, &c->upgrade.roll.cas, why));
    return read_health(c, why);
}

static bool agree_on(const json_t *a, const json_t *b, const char *annotation)
{
    return json_equal(json_object_get(kube_field(a, "metadata.annotations"), annotation),
                      json_object_get(kube_field(b, "metadata.annotations"), annotation));
}

static const char *image_of(const json_t *workload)
{
    return field_text(kube_own_container(workload, "spec.template.spec.containers"), "image");
}

static bool is_observed(const json_t *object)
{
    return json_equal(kube_field(object, "metadata.generation"),
                      kube_field(object, "status.observedGeneration"));
}

/* Only a pod of the Deployment's newest revision acts. An older one reports why its successor does
 * not start, and otherwise returns BUSY and leaves the status to it. */
static enum err check_newest(struct controller *c, const json_t *deployment, struct explain *why)
{
    const json_t *pod;
    size_t i;

    json_array_foreach(c->seen.pods, i, pod)
    {
        const struct kube_request request = {
            "GET", "replicasets", kube_text(pod, "metadata.ownerReferences.name"), "", NULL};
        json_t *replica_set;

        if (strcmp(kube_text(pod, "metadata.ownerReferences.kind"), "ReplicaSet") != 0 ||
            kube_is_terminating(pod) || strcmp(kube_text(pod, "status.phase"), "Failed") == 0) {
            continue;
        }
        TRY(kube_call(c->kube, &request, &replica_set, why));
        if (is_observed(deployment) &&
            agree_on(replica_set, deployment, "deployment.kubernetes.io/revision")) {
            if (strcmp(kube_text(pod, "metadata.name"), c->pod) == 0) {
                return OK;
            }
            return rollout_check_pod(pod, why) == ERR_POLICY ? ERR_POLICY : ERR_BUSY;
        }
    }
    return ERR_BUSY;
}

static enum err observe(struct controller *c, struct explain *why)
{
    static const char *const suffixes[ROLLOUT_SETS] = {"-cas", "-cas-members", ""};
    json_t *deployment;

    c->seen.now_s = time(NULL);
    TRY(get(c, "deployments", "-controller", &deployment, why));
    TRY(kube_list_pods(c->kube, c->name, &c->seen.pods, why));
    TRY(check_newest(c, deployment, why));
    for (int i = 0; i < ROLLOUT_SETS; i++) {
        json_t **set = &c->seen.sets[i];

        TRY(get(c, "statefulsets", suffixes[i], set, why));
        if (!agree_on(*set, deployment, "avocado/values") ||
            strcmp(image_of(*set), image_of(deployment)) != 0) {
            explain(why,
                    "StatefulSet %s%s has other values or another image than the controller; "
                    "apply all manifests of the chart",
                    c->name, suffixes[i]);
            return ERR_POLICY;
        }
        if (!is_observed(*set)) {
            explain(why, "waiting for Kubernetes to take up the change of %s%s", c->name,
                    suffixes[i]);
            return ERR_UNAVAILABLE;
        }
    }
    return OK;
}

/* ---- acting ---- */

/* An eviction respects the disruption budget, so it cannot coincide with that of a drain. */
static enum err replace_pod(struct controller *c, const json_t *pod, bool by_eviction,
                            struct explain *why)
{
    const char *name = kube_text(pod, "metadata.name");
    json_t *options =
        json_pack("{s:{s:s}}", "preconditions", "uid", kube_text(pod, "metadata.uid"));
    struct kube_request request = {"DELETE", "pods", name, "", options};

    if (by_eviction) {
        request = (struct kube_request){"POST", "pods", name, "/eviction",
                                        json_pack("{s:s,s:s,s:{s:s},s:o}", "apiVersion",
                                                  "policy/v1", "kind", "Eviction", "metadata",
                                                  "name", name, "deleteOptions", options)};
    }
    TRY(kube_call(c->kube, &request, NULL, why));
    explain(why, "replacing pod %s", name);
    return ERR_UNAVAILABLE;
}

/* Nodes are removed one at a time, but none unless the data fits without all of them (MEM-40). */
static enum err check_scale_down(struct controller *c, int64_t node, struct explain *why)
{
    json_t *others = rollout_other_surplus(&c->seen, node), *answer = NULL;
    const char *refusal;

    if (others == NULL) {
        return OK;
    }
    if (controller_call(c, "/v1/member",
                        json_pack("{s:s,s:s,s:I,s:o}", "do", "estimate", "order", "remove", "node",
                                  (json_int_t)node, "then", others),
                        &answer, why) != OK) {
        return ERR_UNAVAILABLE;
    }
    refusal = kube_text(answer, "estimate.refusal");
    if (refusal[0] == '\0') {
        return OK;
    }
    explain(why,
            "%.*s; set `nodes` back, or delete keys. The other pods serve until their grace "
            "period ends",
            (int)strcspn(refusal, ";"), refusal);
    return field_flag(json_object_get(answer, "estimate"), "waits") ? ERR_UNAVAILABLE : ERR_POLICY;
}

static enum err scale_down(struct controller *c, struct explain *why)
{
    int64_t node = rollout_next_wanted_back(&c->seen);
    const bool cancels = node != 0;

    if (!cancels) {
        TRY(rollout_next_surplus(&c->seen, &node, why));
        if (node == 0) {
            return OK;
        }
        TRY(check_scale_down(c, node, why));
    }
    if (controller_call(
            c, "/v1/member",
            json_pack("{s:s,s:I}", "do", cancels ? "cancel" : "remove", "node", (json_int_t)node),
            NULL, why) == OK) {
        explain(why, "%s node %lld", cancels ? "keeping" : "removing", (long long)node);
    }
    return ERR_UNAVAILABLE;
}

/* The claim template of a StatefulSet cannot change, so the claims themselves follow the memory. A
 * full disk only refuses writes, so a storage class that cannot expand stops nothing. */
static void expand_volumes(struct controller *c, int set)
{
    const int64_t gib =
        field_number(c->settings, set == ROLLOUT_NODES ? "storage_gib" : "cas_storage_gib");

    for (int64_t i = 0; gib > 0 && i < rollout_replicas(&c->seen, set); i++) {
        char name[96], size[32];
        struct kube_request request = {"GET", "persistentvolumeclaims", name, "", NULL};
        struct explain why;
        uint64_t bytes;
        json_t *claim;

        (void)snprintf(name, sizeof(name), "data-%s-%lld",
                       kube_text(c->seen.sets[set], "metadata.name"), (long long)i);
        if (kube_call(c->kube, &request, &claim, &why) != OK) {
            continue;
        }
        (void)snprintf(size, sizeof(size), "%s",
                       kube_text(claim, "spec.resources.requests.storage"));
        size[strcspn(size, "i")] = '\0';
        if (!options_bytes(size, &bytes) || bytes >> 30 >= (uint64_t)gib) {
            continue;
        }
        request.method = "PATCH";
        request.body = json_pack("{s:{s:{s:{s:o}}}}", "spec", "resources", "requests", "storage",
                                 json_sprintf("%lldGi", (long long)gib));
        if (kube_call(c->kube, &request, NULL, &why) != OK) {
            explain(&c->warning, "; warning: this much memory needs volumes of %lldGi. %s",
                    (long long)gib, why.text);
            return;
        }
    }
}

/* Removes a node or replaces a pod. OK if all pods are as the templates describe them. */
static enum err roll_pods(struct controller *c, struct explain *why)
{
    const json_t *next = rollout_next_outdated(&c->seen);

    TRY(scale_down(c, why));
    TRY(rollout_check_spare(&c->seen, why));
    if (next != NULL) {
        return replace_pod(c, next, true, why);
    }
    for (int set = 0; set < ROLLOUT_SETS; set++) {
        expand_volumes(c, set);
    }
    return OK;
}

static enum err roll_out(struct controller *c, struct explain *why)
{
    enum err err;

    TRY(settings_admit_programs(c, why));
    err = settings_before_rollout(c, why);
    TRY(err == ERR_BUSY ? OK : err);
    if (err == ERR_BUSY && rollout_next_outdated(&c->seen) == NULL &&
        rollout_check_spare(&c->seen, &(struct explain){{0}}) == OK) {
        return ERR_POLICY;
    }
    TRY(roll_pods(c, why));
    return settings_after_rollout(c, why);
}

static enum err act_without_cas(struct controller *c, enum err err, struct explain *why)
{
    struct explain reason;
    const enum err pods = rollout_check_pods(&c->seen, &reason);

    if (c->in_enclaves && pods != ERR_POLICY) {
        TRY(enclaves_explain_silence(c, err, why));
    }
    if (pods != OK) {
        *why = reason;
        return pods;
    }
    return err;
}

static enum err reconcile_as_owner(struct controller *c, struct explain *why)
{
    /* These are independent: a rollout that has stopped must not delay the removal of a user. */
    static enum err (*const steps[])(struct controller *c, struct explain *why) = {
        roll_out,          restore_finish, users_reconcile, users_open_gateways,
        settings_eviction, settings_backup};
    enum err err = OK;

    TRY(restore_prepare(c, why));
    TRY(credentials_reset(c, why));
    TRY(credentials_invite_pods(c, why));
    for (size_t i = 0; i < countof(steps); i++) {
        struct explain reason = {{0}};
        const enum err result = steps[i](c, &reason);

        if (err == OK) {
            err = result;
            *why = reason;
        }
    }
    return err;
}

/* This comes before any pod is replaced: even a broken pod is better off with its former image than
 * with one that the CAS refuses. */
static enum err prepare_as_operator(struct controller *c, struct explain *why)
{
    TRY(credentials_invite_pods(c, why));
    TRY(users_publish_service(c, why));
    return enclaves_check_approval(c, why);
}

static enum err reconcile_as_operator(struct controller *c, struct explain *why)
{
    TRY(settings_check_level(c, why));
    TRY(enclaves_before_rollout(c, why));
    TRY(roll_pods(c, why));
    return enclaves_after_rollout(c, why);
}

static enum err reconcile(struct controller *c, struct explain *why)
{
    /* The CAS comes first, so that each member that it names has its pod in the later list. */
    const enum err err = connect_cas(c, why);

    TRY(observe(c, why));
    if (c->defect.text[0] != '\0') {
        explain(why, "the image is not usable; correct it or roll back: %s", c->defect.text);
        return ERR_POLICY;
    }
    if (c->in_enclaves && err == OK) {
        TRY(prepare_as_operator(c, why));
    }
    if (rollout_next_broken(&c->seen) != NULL) {
        return replace_pod(c, rollout_next_broken(&c->seen), false, why);
    }
    if (err != OK) {
        return act_without_cas(c, err, why);
    }
    TRY(c->in_enclaves ? reconcile_as_operator(c, why) : reconcile_as_owner(c, why));
    return rollout_check_backups(&c->seen, why);
}

/* ---- the status ---- */

static void write_status(const char *line)
{
    if (!replace_file(AT_FDCWD, CONTROLLER_STATUS_FILE, 0600 | REPLACE_NO_FLUSH, line,
                      strlen(line))) {
        node_log("error", "cannot write the status file: %s", strerror(errno));
    }
}

void controller_publish(struct controller *c, const char *state, const char *message)
{
    struct explain line, why;

    explain(&line, "%s: %s%s", state, message, c->warning.text);
    for (char *p = line.text; *p != '\0'; p++) { /* It quotes others, and is shown on terminals. */
        *p = (char)(*p < ' ' || *p > '~' ? ' ' : *p);
    }
    if (strcmp(line.text, c->published.text) != 0) {
        const struct kube_request request = {"PATCH", "configmaps", c->name, "-status",
                                             json_pack("{s:{s:s}}", "data", "status", line.text)};

        node_log(strcmp(state, "stopped") == 0 ? "warning" : "info", "%s", line.text);
        c->published = kube_call(c->kube, &request, NULL, &why) == OK ? line : why;
    }
    write_status(line.text);
}

unsigned controller_pass(struct controller *c)
{
    struct explain why = {{0}};
    const enum err err = reconcile(c, &why);
    const bool is_stopped = err == ERR_POLICY || err == ERR_USAGE;

    if (err == ERR_BUSY) {
        c->published.text[0] = '\0';
        write_status("superseded: a newer pod of the controller takes over");
    } else if (err == OK) {
        controller_publish(c, "ready", "the cluster is healthy and agrees with the values");
    } else {
        controller_publish(c, is_stopped ? "stopped" : "working", why.text);
    }
    cas_link_close(&c->upgrade.roll.cas);
    kube_release(c->kube);
    c->seen = (struct rollout){0};
    c->warning.text[0] = '\0';
    return err == OK || is_stopped ? IDLE_PAUSE_S : BUSY_PAUSE_S;
}
