// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_KUBERNETES_CONTROLLER_H
#define ADMIN_KUBERNETES_CONTROLLER_H

/*
 * The controller of the Helm chart makes a cluster agree with the chart's values (ADR 262). Each
 * pass reads Kubernetes and the CAS anew, so the process may be killed at any time.
 *
 *   controller.c   one pass, the order of its steps, and the status
 *   rollout.c      decides which pod to replace and which node to remove, without any I/O
 *   settings.c     the policy: programs, memory, durability, eviction and backups
 *   credentials.c  the invites of pods, and revocation after the loss of a Secret
 *   users.c        gateways, users and their Secrets
 *   restore.c      fills a new cluster from a backup
 *   enclaves.c     compares image and values with the policy of an owner outside of Kubernetes
 *
 * A step returns OK if its part agrees with the values. POLICY and USAGE mean that a person has to
 * act, and any other error that the next pass goes on. *why becomes the status message.
 */

#include "admin/kubernetes/api.h"
#include "admin/kubernetes/rollout.h"
#include "admin/upgrade/upgrade.h"
#include "trusted/config/eviction_text.h"

/* In the working directory, for the readiness probe. */
#define CONTROLLER_STATUS_FILE "status"

enum { CONTROLLER_ANSWER_MS = 5000, CONTROLLER_MEASUREMENTS_MAX = 4096 };

struct controller {
    struct kube *kube;
    const char *name, *pod; /* of the installation, and of this pod */
    const json_t *settings; /* written by templates/controller.yaml */
    struct upgrade upgrade; /* has the link to the CAS, and this image's programs */
    struct explain defect;  /* of those programs; empty if they run */
    struct explain published;
    int64_t redis_ca_seen_s; /* when a Secret was first due for the CA for Redis clients, or 0 */
    bool in_enclaves;        /* It then has only the operator's key. */
    char measurements[CONTROLLER_MEASUREMENTS_MAX]; /* of this image's enclaves */
    /* Valid during one pass: */
    struct rollout seen;
    struct kube_secret keys; /* the Secret of the owner, or in enclaves that of the operator */
    struct explain warning;
};

/* Returns the seconds to wait before the next pass. */
unsigned controller_pass(struct controller *c);
void controller_publish(struct controller *c, const char *state, const char *message);

/* Posts `body`, which is taken over, or without one sends a GET. `ret` may be NULL. */
enum err controller_call(struct controller *c, const char *path, json_t *body, json_t **ret,
                         struct explain *why);
/* Runs `avocado` with the owner's key and `arguments`, an array that is taken over. */
enum err controller_command(struct controller *c, json_t *arguments, const char *input,
                            struct explain *why);

enum err settings_check_level(struct controller *c, struct explain *why);
enum err settings_check_workers(const struct controller *c, struct explain *why);
enum err settings_check_disks(const struct controller *c, struct explain *why);
enum err settings_read_eviction(const struct controller *c, char ret[static EVICTION_TEXT_MAX],
                                struct explain *why);
enum err settings_admit_programs(struct controller *c, struct explain *why);
/* Sets what nodes read when they start. BUSY: more memory has to wait for larger pods. */
enum err settings_before_rollout(struct controller *c, struct explain *why);
enum err settings_after_rollout(struct controller *c, struct explain *why);
enum err settings_eviction(struct controller *c, struct explain *why);
enum err settings_backup(struct controller *c, struct explain *why);

/* Revokes all clients and invites, once, if the owner's Secret is new. */
enum err credentials_reset(struct controller *c, struct explain *why);
enum err credentials_invite_pods(struct controller *c, struct explain *why);

enum err users_reconcile(struct controller *c, struct explain *why);
/* Fills the Secret of the Service without a user or password. */
enum err users_publish_service(struct controller *c, struct explain *why);
enum err users_open_gateways(struct controller *c, struct explain *why);
enum err users_await_gateways(const struct controller *c, struct explain *why);

/* Pauses the clients of a cluster that no node has joined yet, if it is to be restored. */
enum err restore_prepare(struct controller *c, struct explain *why);
enum err restore_finish(struct controller *c, struct explain *why);

/* Reads the image's measurements. POLICY: its enclaves are missing, or too small for the values. */
enum err enclaves_inspect_image(struct controller *c, struct explain *why);
/* POLICY until the owner has admitted the image's programs. */
enum err enclaves_check_approval(struct controller *c, struct explain *why);
enum err enclaves_before_rollout(struct controller *c, struct explain *why);
enum err enclaves_after_rollout(struct controller *c, struct explain *why);
/* For a CAS that has failed with `err` and *why. OK if the cause lies with its pods. */
enum err enclaves_explain_silence(const struct controller *c, enum err err, struct explain *why);

#endif
