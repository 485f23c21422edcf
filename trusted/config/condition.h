// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CONFIG_CONDITION_H
#define TRUSTED_CONFIG_CONDITION_H

/* What a client would meet, in one word, given who is up (MEM-18). */

#include "trusted/config/cluster.h"

/* From best to worst. Only the register knows whether memory is LOST. */
enum condition { CONDITION_WHOLE, CONDITION_DEGRADED, CONDITION_NO_MAJORITY, CONDITION_LOST };

/* Sets of places among the members. */
struct reach {
    uint32_t live;
    uint32_t misses[CLUSTER_MAX]; /* whom the member at each place cannot reach */
    uint32_t lacks[GROUPS_MAX];   /* the voters of each group that have no memory for it */
};

/* The live voters of a group that reach a majority of it. */
uint32_t condition_ready(const struct cluster *c, uint32_t group, const struct reach *r);
/* The voters that are ready in each of their groups. */
uint32_t condition_all_ready(const struct cluster *c, const struct reach *r);
/* The slots of the groups in which no voter is ready. */
uint32_t condition_slots_unserved(const struct cluster *c, const struct reach *r);
/* The slots of a set of groups. */
uint32_t condition_slots_of(const struct cluster *c, uint64_t groups);
/* That of the worst group. */
enum condition condition_of(const struct cluster *c, const struct reach *r);
/* How far a member with `keys` is in copying `joining` slots, beside `voting` that it holds. It
 * stays below 100, because the other members' keys give only an estimate. */
int condition_copied_percent(uint64_t keys, double keys_per_slot, uint64_t voting,
                             uint64_t joining);
const char *condition_name(enum condition k);
/* What it means and what to do, in a sentence. */
const char *condition_advice(enum condition k);

#endif
