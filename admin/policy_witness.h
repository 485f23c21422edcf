// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_POLICY_WITNESS_H
#define ADMIN_POLICY_WITNESS_H

/*
 * The owner's record of the newest policy and access list that each cluster has shown. If all hosts
 * return to older disks, nobody in the cluster remembers them, so only the owner can notice.
 * The record is the file POLICY_WITNESS_FILE beside the owner's key, unless the variable
 * AVOCADO_POLICY_SEEN names another one. CAS-94
 */

#include "trusted/config/cluster.h"

#include <jansson.h>
#include <limits.h>

#define POLICY_WITNESS_FILE "policy-seen"

/* The folder of the record: that of the owner's key, or of the CA's file if the key is in a token.
 */
void policy_witness_folder(const char *key, const char *ca, char to[static PATH_MAX]);

enum { POLICY_WITNESS_ID_SIZE = 2 * CLUSTER_ID_LEN + 1 };
/* The id of this policy's cluster, under which the record has its versions. */
void policy_witness_cluster(const char *policy, char to[static POLICY_WITNESS_ID_SIZE]);

/* How new a CAS's state is. The version of the access list also rises by itself, which could hide a
 * rollback, so only the owner's orders count. They are compared only under the same policy. */
struct policy_versions {
    uint64_t policy;
    uint64_t ordered; /* the version of the access list after the owner's last order */
    bool has_ordered; /* Not every answer of the CAS says. */
};

/* Reads the keys "policy" and "acl_ordered" of an answer of the CAS. */
struct policy_versions policy_witness_read(const json_t *answer);
bool policy_witness_is_older(struct policy_versions shown, struct policy_versions known);

/* Records `shown`, unless something newer is known, and returns the newest in *ret_known. These
 * functions fail with USAGE if the record is damaged, or cannot be read or written. */
enum err policy_witness_update(const char *folder, const char *cluster,
                               struct policy_versions shown, struct policy_versions *ret_known,
                               struct explain *why);
/* The same for the cluster of the folder's policy.yaml. Returns zeros if there is no such file. */
enum err policy_witness_update_own(const char *folder, struct policy_versions shown,
                                   struct policy_versions *ret_known, struct explain *why);
/* The same after the owner has set this policy, and so has accepted the present access list. */
enum err policy_witness_accept(const char *folder, const char *cluster,
                               struct policy_versions shown, struct explain *why);
/* Call it before a change, whose result must be recorded afterwards. */
enum err policy_witness_check_writable(const char *folder, struct explain *why);

/* The name of the alarm for a record that cannot be used. */
extern const char policy_witness_unusable_alarm[];
/* The name of the alarm for this rollback. */
const char *policy_witness_alarm(struct policy_versions shown, struct policy_versions known);
/* Says what has happened, and what the owner can do. */
void policy_witness_explain(const char *folder, struct policy_versions shown,
                            struct policy_versions known, struct explain *why);

#endif
