// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_KUBERNETES_ROLLOUT_H
#define ADMIN_KUBERNETES_ROLLOUT_H

/* The controller's decisions about pods and members. Errors are as in controller.h. */

#include "trusted/config/explain.h"

#include <jansson.h>

/* The StatefulSets, in the order in which their pods are replaced. */
enum { ROLLOUT_FIRST_CAS, ROLLOUT_CAS_MEMBERS, ROLLOUT_NODES, ROLLOUT_SETS };

struct rollout {
    json_t *sets[ROLLOUT_SETS];
    json_t *pods;
    json_t *health; /* NULL: the CAS did not answer */
    int64_t now_s;
};

int64_t rollout_replicas(const struct rollout *r, int set);
/* OK if the pod is ready. Otherwise *why has the reason that Kubernetes gives. */
enum err rollout_check_pod(const json_t *pod, struct explain *why);
/* OK if every wanted pod is ready, and no other is left. */
enum err rollout_check_pods(const struct rollout *r, struct explain *why);
/* Whether the container of every member of the CAS runs, ready or not. */
bool rollout_cas_runs(const struct rollout *r);
/* OK if the cluster can do without any one pod. */
enum err rollout_check_spare(const struct rollout *r, struct explain *why);
/* Whether the Service leads to a gateway that takes commands. */
bool rollout_serves(const struct rollout *r);
/* OK if no backups are scheduled, or if the last one has reached all its destinations. */
enum err rollout_check_backups(const struct rollout *r, struct explain *why);

/* The next pod with a former template, too little memory or too few workers, or NULL. */
const json_t *rollout_next_outdated(const struct rollout *r);
/* An outdated pod that does not work, so that replacing it can only help, or NULL. */
const json_t *rollout_next_broken(const struct rollout *r);
/* Whether a deleted pod of a node may stop: it is its turn, and stop_rule allows it. Needs only the
 * nodes' set, the pods and the health. */
bool rollout_may_stop(const struct rollout *r, int64_t ordinal);
/* *ret is a node whose pod was scaled away and which can be removed now, or 0. */
enum err rollout_next_surplus(const struct rollout *r, int64_t *ret, struct explain *why);
/* The numbers of the other members whose pods were scaled away. NULL if `node` is no member. */
json_t *rollout_other_surplus(const struct rollout *r, int64_t node);
/* A node that is being removed although the StatefulSet has been scaled up again, or 0. */
int64_t rollout_next_wanted_back(const struct rollout *r);

#endif
