// SPDX-License-Identifier: Apache-2.0
/*
 * Keeps a deleted pod serving while the cluster needs it. A deletion ignores the disruption budget:
 * Kubernetes deletes all surplus pods at once when a StatefulSet shrinks, and Karpenter deletes the
 * pods of all hosts whose time runs out. Together they may be the majority of a group.
 *
 * So a surplus pod stays until the controller has removed its node, and other pods stop in turn.
 * The pod's grace period bounds the wait.
 */
#include "admin/kubernetes/pod.h"
#include "admin/kubernetes/rollout.h"
#include "admin/supervisor/machine/machine.h"

#include <unistd.h>

enum {
    /* Services need a moment to stop sending new connections to this pod. After that moment it also
     * sees all pods that were deleted in the same second. */
    ENDPOINTS_S = 3,
    PAUSE_S = 1,
    REFUSALS_MAX = 3, /* An API server that is starting may refuse a request, too. */
};

/* POLICY: the chart is being uninstalled. */
static enum err observe(const struct pod *p, struct rollout *ret)
{
    const struct kube_request request = {"GET", "statefulsets", p->installation, "", NULL};
    struct explain unused;

    TRY(kube_call(p->kube, &request, &ret->sets[ROLLOUT_NODES], &unused));
    return kube_list_pods(p->kube, p->installation, &ret->pods, &unused);
}

/* The nodes are scaled to zero, or their StatefulSet or namespace is being deleted. */
static bool is_cluster_stopping(const struct rollout *r)
{
    bool does_any_stay = false;

    for (size_t i = 0; i < json_array_size(r->pods); i++) {
        does_any_stay = does_any_stay || !kube_is_terminating(json_array_get(r->pods, i));
    }
    return !does_any_stay || kube_is_terminating(r->sets[ROLLOUT_NODES]) ||
           rollout_replicas(r, ROLLOUT_NODES) == 0;
}

static bool may_stop(const struct machine *m, const struct rollout *r, int64_t ordinal)
{
    const bool runs = node_process_peek(m->fd, machine_number(m)).state == NODE_ALIVE;

    return is_cluster_stopping(r) || (ordinal < rollout_replicas(r, ROLLOUT_NODES) &&
                                      (!runs || rollout_may_stop(r, ordinal)));
}

/* While the API does not answer, any other pod may be stopping too, so this one stays. */
static int await_turn(struct machine *m, const void *pod)
{
    const struct pod *p = pod;
    const int64_t ordinal = kube_ordinal(p->name, p->installation);

    for (int refusals = 0;;) {
        struct rollout r = {0};
        const enum err err = observe(p, &r);
        const bool is_removed = machine_health(m, &r.health, &(struct explain){{0}}) == OK &&
                                machine_in_health(m, r.health) == NULL;
        const bool stops = is_removed || (err == OK && may_stop(m, &r, ordinal));

        json_decref(r.health);
        refusals = err == ERR_POLICY ? refusals + 1 : 0;
        if (refusals == REFUSALS_MAX || stops) {
            return CLI_OK;
        }
        kube_release(p->kube);
        (void)sleep(PAUSE_S);
    }
}

void pod_leave(const struct pod *p)
{
    (void)sleep(ENDPOINTS_S);
    /* This fails for a pod that has never joined, which has nothing to wait for. */
    (void)machine_command(&(struct cli){0}, p->dir, await_turn, p);
}
