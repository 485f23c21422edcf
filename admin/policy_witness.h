// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_POLICY_WITNESS_H
#define ADMIN_POLICY_WITNESS_H

/*
 * The owner's record of the highest policy number that each cluster has shown. If all hosts return
 * to older disks, nobody in the cluster remembers the newer policy, so only the owner can notice.
 * The record is the file POLICY_WITNESS_FILE beside the owner's key. CAS-94
 */

#include "trusted/config/cluster.h"

#include <limits.h>

#define POLICY_WITNESS_FILE "policy-seen"

/* The folder of the record: that of the owner's key, or of the CA's file if the key is in a token.
 */
void policy_witness_folder(const char *key, const char *ca, char to[static PATH_MAX]);

/* Records `in_force`, unless a higher number is known, and returns the highest number. `policy` is
 * any policy of the cluster, and only names it. A folder that cannot be written keeps its record.
 */
uint64_t policy_witness_update(const char *folder, const char *policy, uint64_t in_force);
/* The same for the cluster of the folder's policy.yaml. Returns 0 if there is no such file. */
uint64_t policy_witness_update_own(const char *folder, uint64_t in_force);

/* Says what has happened, and what the owner can do. */
void policy_witness_explain(const char *folder, const char *prefix, uint64_t in_force,
                            uint64_t known, struct explain *why);

#endif
