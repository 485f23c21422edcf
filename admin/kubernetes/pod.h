// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_KUBERNETES_POD_H
#define ADMIN_KUBERNETES_POD_H

/* What runs inside the pods of the CAS and of the nodes. */

#include "admin/kubernetes/api.h"

struct pod {
    struct kube *kube;
    const char *installation, *name;
    const char *dir; /* of `avocado init` or `join` */
};

/* Exchanges the owner's files between the folder of a CAS and the chart's Secrets, once. */
enum err pod_share_keys(const struct pod *p, struct explain *why);
/* Publishes the operator's key and the CA from the folder of a CAS in an enclave, once. */
enum err pod_share_operator_key(const struct pod *p, struct explain *why);
/* Writes the invite for members of the CAS into the working directory. A member with state starts
 * without one, because after a reinstallation no invite can be made before it is back. */
enum err pod_fetch_invite(const struct pod *p, struct explain *why);
/* The preStop hook of a node. Returns when the node may be stopped. */
void pod_leave(const struct pod *p);

#endif
