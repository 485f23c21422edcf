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
RESULT register_split(struct config_register *r, uint32_t groups_n, bool wants_hash_tags,
                      struct explain *why);

/* Divides the groups at once if a split is announced. For estimates: never store the result. */
void register_preview_split(struct config_register *r);

/* GROW-18: whether several groups only move between nodes, and some are still being copied. No
 * step is urgent then. */
bool register_is_rebalancing(const struct config_register *r);

#endif
