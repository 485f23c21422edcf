// SPDX-License-Identifier: Apache-2.0
/*
 * Kubernetes deletes all surplus pods at once when a StatefulSet shrinks, and together they may be
 * the majority of a group. So such a pod keeps serving until the controller has removed its node.
 */
#include "admin/kubernetes/pod.h"
#include "admin/supervisor/machine/machine.h"

#include <unistd.h>

/* Services need a moment to stop sending new connections to this pod. */
enum { ENDPOINTS_S = 3, PAUSE_S = 1, ATTEMPTS = 10 };

static RESULT read_replicas(const struct pod *p, int64_t *ret)
{
    const struct kube_request request = {"GET", "statefulsets", p->installation, "", NULL};
    json_t *set;

    TRY(kube_call(p->kube, &request, &set, &(struct explain){{0}}));
    *ret = kube_is_terminating(set) ? 0 : json_integer_value(kube_field(set, "spec.replicas"));
    return OK;
}

/* Counts the pods of the installation that stay, and the ready nodes below `ordinal` among them. */
static RESULT count_pods(const struct pod *p, int64_t ordinal, int64_t *staying,
                         int64_t *ready_below)
{
    json_t *pods, *pod;
    size_t i;

    TRY(kube_list_pods(p->kube, p->installation, &pods, &(struct explain){{0}}));
    json_array_foreach(pods, i, pod)
    {
        const int64_t other = kube_ordinal(kube_text(pod, "metadata.name"), p->installation);

        if (!kube_is_terminating(pod)) {
            *staying += 1;
            *ready_below += other >= 0 && other < ordinal &&
                            json_is_true(kube_field(pod, "status.containerStatuses.ready"));
        }
    }
    return OK;
}

static bool is_removed(const struct machine *m)
{
    json_t *health = NULL;
    const bool is = machine_health(m, &health, &(struct explain){{0}}) == OK &&
                    machine_in_health(m, health) == NULL;

    json_decref(health);
    return is;
}

static int await_removal(struct machine *m, const void *pod)
{
    const struct pod *p = pod;
    const int64_t ordinal = kube_ordinal(p->name, p->installation);
    bool was_surplus = false;

    for (int attempt = 0; was_surplus || attempt < ATTEMPTS; attempt++) {
        int64_t replicas = 0, staying = 0, ready_below = 0;
        enum err err = read_replicas(p, &replicas);

        err = err == OK ? count_pods(p, ordinal, &staying, &ready_below) : err;
        if (err == ERR_POLICY || (err == OK && (replicas == 0 || staying == 0))) {
            break; /* The chart or its namespace is being deleted, or the cluster stopped. */
        }
        was_surplus |= err == OK && ordinal >= replicas;
        /* If the scaling is taken back, the deleted pods still restart, the lowest first. */
        if ((ordinal < replicas && (!was_surplus || ready_below == ordinal)) || is_removed(m)) {
            break;
        }
        kube_release(p->kube);
        (void)sleep(PAUSE_S);
    }
    return CLI_OK;
}

void pod_leave(const struct pod *p)
{
    /* This fails for a pod that has never joined, which has nothing to wait for. */
    (void)machine_command(&(struct cli){0}, p->dir, await_removal, p);
    (void)sleep(ENDPOINTS_S);
}
