// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_MEMBERSHIP_GROWTH_H
#define TRUSTED_MEMBERSHIP_GROWTH_H

/* Configurations that keep the members and their votes, and change what they share. */

#include "trusted/membership/register.h"

/* GROW-1: makes `next` the successor of `current`, for the caller to change its settings in. NULL,
 * and nothing changes, while another one is pending or returning members copy. */
struct cluster *register_configure(struct config_register *r);

/* GROW-5: proposes the same members in so many groups, and plans where those are to go. USAGE;
 * POLICY: *why says why not now. Where commits are staged, it only announces the split, and
 * register_advance proposes it later (GROW-13). */
enum err register_split(struct config_register *r, uint32_t groups_n, bool wants_hash_tags,
                        struct explain *why);

/* GROW-19: announces that the shards will be split into so many, which register_advance proposes
 * later. It fails like register_split. */
enum err register_split_shards(struct config_register *r, uint32_t shards_n, bool wants_hash_tags,
                               struct explain *why);
/* The part of that which does not depend on the cluster's health. */
enum err register_check_shards(const struct cluster *c, uint32_t shards_n, struct explain *why);

/* Divides the groups at once if a split is announced. For estimates: never store the result. */
void register_preview_split(struct config_register *r);

/* GROW-18: whether several groups only move between nodes, and some are still being copied. No
 * step is urgent then. */
bool register_is_rebalancing(const struct config_register *r);

#endif
