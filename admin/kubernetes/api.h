// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_KUBERNETES_API_H
#define ADMIN_KUBERNETES_API_H

/* A blocking client of the Kubernetes API, with the service account and namespace of this pod. */

#include "os/json_field.h"
#include "trusted/config/explain.h"

struct kube;

/* USAGE outside a pod, UNAVAILABLE without libcurl. */
enum err kube_open(struct kube **ret, struct explain *why);
void kube_close(struct kube *k);

struct kube_request {
    const char *method;   /* PATCH sends a merge patch. */
    const char *resource; /* such as "secrets" */
    const char *name;     /* or a query that begins with '?' */
    const char *suffix;   /* follows the name */
    json_t *body;         /* taken over; may be NULL */
};

/* The response stays valid until kube_release; `ret` may be NULL. Returns POLICY if the object is
 * missing or the request forbidden or invalid, and UNAVAILABLE if a later attempt may succeed. */
enum err kube_call(struct kube *k, const struct kube_request *r, json_t **ret, struct explain *why);
/* Takes `value` over, and frees it at the next kube_release. Returns it. */
json_t *kube_hold(struct kube *k, json_t *value);
void kube_release(struct kube *k);

/* Lists the pods of the installation with this name. */
enum err kube_list_pods(struct kube *k, const char *name, json_t **ret, struct explain *why);

struct kube_secret {
    json_t *metadata;
    json_t *data; /* decoded; values that are not text are left out */
};

enum err kube_read_secret(struct kube *k, const char *name, const char *suffix,
                          struct kube_secret *ret, struct explain *why);
/* Takes over `changes`, an object of strings, and writes those that differ. Fails if somebody else
 * has changed the Secret since it was read. */
enum err kube_update_secret(struct kube *k, struct kube_secret *s, json_t *changes,
                            struct explain *why);

/* Follows a path such as "metadata.ownerReferences.name". An array on the way stands for its first
 * item, so containers need kube_own_container. */
json_t *kube_field(const json_t *object, const char *path);
/* Returns "" if there is no such string. */
const char *kube_text(const json_t *object, const char *path);
/* The chart's main container in the list of containers or statuses at `path`, or NULL. A webhook
 * may have put others before it, and the kubelet sorts statuses by name. */
const json_t *kube_own_container(const json_t *object, const char *path);
/* The ordinal of a pod of the StatefulSet `set`, or -1 for any other pod. */
int64_t kube_ordinal(const char *pod_name, const char *set);
bool kube_is_terminating(const json_t *object);

#endif
