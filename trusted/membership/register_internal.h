// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_MEMBERSHIP_REGISTER_INTERNAL_H
#define TRUSTED_MEMBERSHIP_REGISTER_INTERNAL_H

/*
 *   register.c          founding, what happened, what is wanted
 *   register_advance.c  the next configuration
 *   register_return.c   the configurations of a return from disks
 *   register_move.c     members that take each other's addresses
 *   register_zones.c    the zones of nodes
 *   register_look.c     what a person may see
 *   register_wire.c     what is stored
 *   placement.c         which nodes are to hold which groups
 */

#include "trusted/membership/placement.h"
#include "trusted/membership/register.h"

enum { REGISTER_NOWHERE = 0xff };

static inline uint32_t register_bit(uint32_t place)
{
    return UINT32_C(1) << place;
}

static inline uint32_t register_count(uint32_t set)
{
    return (uint32_t)__builtin_popcount(set);
}

static inline uint32_t register_majority(uint32_t voters)
{
    return register_count(voters) / 2 + 1;
}

/* What a set of places becomes when somebody comes in at `at`, or goes from there. */
static inline uint32_t register_insert_bit(uint32_t set, uint32_t at)
{
    uint32_t below = register_bit(at) - 1;

    return (set & below) | (set & ~below) << 1;
}

static inline uint32_t register_remove_bit(uint32_t set, uint32_t at)
{
    uint32_t below = register_bit(at) - 1;

    return (set & below) | (set >> 1 & ~below);
}

/* REGISTER_NOWHERE: no member, no wish. */
uint32_t register_place_of(const struct cluster *c, uint32_t incarnation);
uint32_t register_wish_of(const struct config_register *r, uint32_t node);
/* Places of one configuration as places of another, by incarnation. */
uint32_t register_carry(uint32_t set, const struct cluster *from, const struct cluster *to);
uint32_t register_new_incarnation(struct config_register *r);
/* Places of `c` whose nodes are to be members. */
uint32_t register_wanted(const struct config_register *r, const struct cluster *c);
/* The wishes of the nodes that vote in the group. */
uint32_t register_voting_wishes(const struct config_register *r, uint32_t group);
/* Places of `c` that are to vote in the group. */
uint32_t register_target(const struct config_register *r, const struct cluster *c, uint32_t group);
/* Which places of `c` share a zone; which wishes do. */
struct placement_zones register_member_zones(const struct config_register *r,
                                             const struct cluster *c);
struct placement_zones register_wish_zones(const struct config_register *r);
bool register_majority_lost(const struct config_register *r, uint32_t group);
/* Whether `m` would get another address if the member of `w` came to it. */
bool register_gives_way(const struct config_register *r, const struct cluster_member *m,
                        const struct register_wish *w);
/* Once `next` has its members: moves those at whose address another one has arrived. */
void register_separate(struct config_register *r);
void register_activate_if_sealed(struct config_register *r);
/* Makes `next` the successor of `current`, with the same members. */
void register_begin(struct config_register *r);
/* GROW-13: proposes the split that was announced, once no voter has a staged commit. */
bool register_split_if_due(struct config_register *r);
struct cluster_member register_member(const struct register_wish *w, uint32_t incarnation);

/* The steps of a return, which the ledger decides. The register is ACTIVE. */
bool register_has_majorities(const struct config_register *r, uint32_t places);
/* DUR-7: if some group has no majority of voters that are neither lost nor `unavailable`, every
 * lost voter with a `usable` disk gets a new incarnation with the same votes. Returns their places,
 * which stay the same; 0: nothing has changed. */
uint32_t register_return(struct config_register *r, uint32_t usable, uint32_t unavailable);
void register_choose_sources(struct config_register *r, uint32_t sources);
/* The sources that have copied all that they must. */
uint32_t register_reconciled(const struct config_register *r);
/* All members but those that are `staying` are lost. */
void register_end_return(struct config_register *r, uint32_t staying, bool has_lost_writes);
/* The same members in a new generation (CLI-32). */
void register_announce_loss(struct config_register *r);

#endif
