// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_MEMBERSHIP_SIZES_H
#define TRUSTED_MEMBERSHIP_SIZES_H

/* How memory, workers, groups and the largest value must fit together (GROW-2). The same rules hold
 * for a new cluster and for one that grows. */

#include "trusted/config/cluster.h"

/* The least memory of a node for these settings. */
uint64_t sizes_enclave_for_groups(uint32_t groups_n, uint32_t workers);
uint64_t sizes_enclave_for_values(uint32_t value_max, uint32_t workers);
uint64_t sizes_host_for_values(uint32_t value_max, uint32_t workers);

/* POLICY if the settings of `wanted` do not fit together. Only those count that differ from `now`,
 * so a cluster that runs is never refused for what it has. */
enum err sizes_check(const struct cluster *now, const struct cluster *wanted, struct explain *why);

/* GROW-20: how many clients a node can serve after a split into `workers`, until it restarts. */
uint64_t sizes_clients_while_sharing(const struct cluster *now, uint32_t workers);

#endif
