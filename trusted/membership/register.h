// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_MEMBERSHIP_REGISTER_H
#define TRUSTED_MEMBERSHIP_REGISTER_H

/*
 * The configuration register: which configuration C(e) of a cluster is in force, which one follows,
 * and what may follow it. A value and functions over it; no I/O, no clock, no allocation.
 *
 *            found             propose                    a majority of C(e) left it
 *   EMPTY ----------> ACTIVE ------------> PENDING(e+1) ----------------------------> ACTIVE(e+1)
 *                       ^                                                                |
 *                       +----------------------------------------------------------------+
 *
 * How its keeper (the supervisor of `avocado up`, the configuration service) uses it:
 *
 *   1. copy the register, call one function on the copy;
 *   2. if `version` has changed, store the copy with one compare-and-set on the former version;
 *      only then act on it: sign and hand out the pending configuration, start processes.
 *
 * So whatever was handed out is in the register, and a keeper that dies anywhere goes on from what
 * is stored. Rules MEM-1 to MEM-12 and why they are safe: docs/internals/protocol/membership.md.
 */

#include "common/bytes.h"
#include "trusted/config/cluster.h"

enum register_phase {
    REGISTER_EMPTY = 0, /* no cluster was ever founded here */
    REGISTER_ACTIVE,    /* `current` is in force */
    REGISTER_PENDING,   /* `next` is decided; `current` is in force where `next` has not arrived */
};

/* Where a node is wanted. The set of these is what the keeper works towards. */
struct register_wish {
    uint32_t node;
    char address[HOST_MAX_LEN + 1];
    uint16_t control_port, data_port;
};

/* What the register knows of a group of slots, besides who is in it. */
struct register_group {
    uint32_t target; /* wishes (bit = place in `wishes`) whose nodes are to vote: placement.h */
    uint32_t copied; /* places in `current` that have copied from a majority of the group */
    bool settled;    /* MEM-5: what completed before `current` stands at a majority of it */
    bool forced;     /* PENDING: comes of accept_loss */
};

enum { ZONE_NAME_MAX = 63, REGISTER_ZONED_MAX = 3 * CLUSTER_MAX };

/* The availability zone of a node (MEM-21). It is kept apart from the wishes because it also counts
 * for a node that waits for the founding, is on its way out, or was evicted and may return. */
struct register_zone {
    uint32_t node;
    char name[ZONE_NAME_MAX + 1];
};

struct config_register {
    uint64_t version; /* grows by one with every change */
    enum register_phase phase;
    uint32_t incarnation_next; /* the lowest that was never given out */
    struct cluster current;    /* ACTIVE, PENDING */
    struct cluster next;       /* PENDING: epoch = current.epoch + 1 */
    uint32_t sealed;           /* PENDING: places in `current` that have left it */
    uint32_t lost, lost_next;  /* places in `current`, in `next` whose memory is gone */
    struct register_group groups[GROUPS_MAX]; /* as many as `current` has */
    uint32_t replication_factor;              /* voters of a group that are wanted */
    uint32_t losses_accepted;                 /* how often an operator gave up a majority */
    uint32_t wishes_n;
    struct register_wish wishes[CLUSTER_MAX]; /* ascending by node */
    uint32_t zones_n;
    struct register_zone zones[REGISTER_ZONED_MAX]; /* the one that was set last is last */
};

/* Moves of groups: what was asked for and is not done yet. */
struct register_moves {
    uint32_t groups;  /* not all of whose wanted nodes, and no others, vote */
    uint32_t copying; /* learners that have not copied, over all groups */
    uint32_t lost;    /* groups of which a majority is lost */
};

/* Where the cluster stands. */
enum register_health {
    REGISTER_HEALTH_NONE = 0,     /* EMPTY */
    REGISTER_HEALTH_WHOLE,        /* every wished node votes */
    REGISTER_HEALTH_CHANGING,     /* on the way there */
    REGISTER_HEALTH_MAJORITY_LOST /* too many voters have lost their memory: only accept_loss helps
                                   */
};

/* The first configuration ever: `first` with members whose incarnations are given out here, groups
 * placed on them (first->groups_n of them, 0: one) and epoch 1 set. POLICY when a cluster was
 * founded before: it never starts a second time (MEM-2). */
enum err register_found(struct config_register *r, const struct cluster *first,
                        struct explain *why);

/* What happened. All are idempotent, and reports of members or epochs that are no longer current
 * change nothing. */
void register_on_lost(struct config_register *r, uint32_t incarnation);
/* The member works under configuration `epoch` in all its shards. */
void register_on_installed(struct config_register *r, uint32_t incarnation, uint64_t epoch);
/* The member has, in `epoch`, copied these groups (bit = group), each from a majority of its voters
 * of that epoch. */
void register_on_copied(struct config_register *r, uint32_t incarnation, uint64_t epoch,
                        uint64_t groups);

/* What is wanted. USAGE; POLICY: *why says why not now. */
enum err register_wish_add(struct config_register *r, const struct register_wish *w,
                           struct explain *why);
enum err register_wish_remove(struct config_register *r, uint32_t node, struct explain *why);
/* MEM-41: cancels the removal of a node that is still a member. */
enum err register_wish_back(struct config_register *r, uint32_t node, struct explain *why);
enum err register_wish_factor(struct config_register *r, uint32_t factor, struct explain *why);
/* A node that is wanted already is wanted at another address, from its next incarnation on. */
enum err register_wish_move(struct config_register *r, const struct register_wish *w,
                            struct explain *why);
/* CAS-63: the other member that is wanted exactly where `w` wants a member; 0: none. */
uint32_t register_wished_at(const struct config_register *r, const struct register_wish *w);
/* Each of these two is wanted where the other was. */
void register_wish_exchange(struct config_register *r, uint32_t node, uint32_t other);
/* NULL: the node is not wanted. */
const struct register_wish *register_wish_find(const struct config_register *r, uint32_t node);
/* `by` takes over exactly what `node` has, as far as its zone permits. */
enum err register_wish_replace(struct config_register *r, uint32_t node,
                               const struct register_wish *by, struct explain *why);

/* USAGE unless `name` is 1 to ZONE_NAME_MAX letters, digits, '.', '_' and '-', and begins and ends
 * with a letter or digit: the rule for the value of a label in Kubernetes. */
enum err register_check_zone(const char *name, struct explain *why);
/* Puts a node, wanted or not, into a zone with such a name, or with "" into none. The wanted nodes'
 * groups are placed anew by the next change of the wishes, or by register_plan. */
void register_set_zone(struct config_register *r, uint32_t node, const char *name);
/* "": it has none, and counts as a zone by itself. */
const char *register_zone_of(const struct config_register *r, uint32_t node);
/* MEM-17: computes the targets from the wishes and their zones. */
void register_plan(struct config_register *r);

/* The next step towards what is wanted, if one is possible: true, and `next` is PENDING. Every
 * group makes its own step in it: learners come and go, and at most one vote is given or taken
 * (MEM-6). */
bool register_advance(struct config_register *r);

/* LVL-3: proposes the same members at the highest level, up to `ceiling`, that all of them know.
 * `newest` is the newest level of the process at each place of `current`, 0 if it has not said.
 * False, and nothing changes, unless the cluster is whole and that level is above its present one.
 */
bool register_raise(struct config_register *r, const uint32_t newest[static CLUSTER_MAX],
                    uint32_t ceiling);

/* LVL-9: raises the configurations to this level, in their epochs. No member may be running. */
void register_lift(struct config_register *r, uint32_t level);

/* DUR-9: whether votes may be taken from the lost, whose disks are of no use then. `heard`: places
 * that have reported since the last loss. */
bool register_may_drop_disks(const struct config_register *r, uint32_t heard);

/* Gives up what only lost members held: the surviving voters go on alone, all others are new and
 * empty (MEM-11). POLICY unless a majority is lost. The keeper must have made sure that lost
 * members do not run. */
enum err register_accept_loss(struct config_register *r, struct explain *why);

/* A new, empty beginning in the next epoch, described by `first` as in register_found, because
 * every voter is lost: what an operator does who has stopped them all. The level stays as it was.
 * POLICY otherwise. */
enum err register_found_again(struct config_register *r, const struct cluster *first,
                              struct explain *why);

/* Only lines above this one begin above the epoch. */
uint64_t register_line_of(uint64_t epoch);
/* QRM-24: proposes the members of `base`, the newest configuration that is known, and skips to the
 * epochs and incarnations of this line. FULL */
enum err register_resume(struct config_register *r, const struct cluster *base, uint64_t line,
                         struct explain *why);

/* MEM-13: whether the member at `place` of the current configuration may be ended, though it runs,
 * to come back as a new member. `sound`: bits of the members that answer and still hold everything
 * that they acknowledged; that of `place` is not looked at. No when something else is changing,
 * when what is left of some group would be no majority, or when what is left and sound is none to
 * copy from. */
bool register_can_spare(const struct config_register *r, uint32_t place, uint32_t sound);
/* The same for a member that is still copying, and so keeps the cluster from being whole. Only the
 * groups in which it already votes must be at rest. */
bool register_can_spare_learner(const struct config_register *r, uint32_t place, uint32_t sound);

/* MEM-19: gives up the silent member at `place` of the current configuration, and wants its node no
 * more. `live`: the places that are heard. False, and nothing changes, unless every group has a
 * live majority and live nodes can take over all that the member votes on. */
bool register_evict(struct config_register *r, uint32_t place, uint32_t live);
/* MEM-36: the same although nobody can take over, so its groups are left with fewer voters. */
bool register_evict_unreplaced(struct config_register *r, uint32_t place, uint32_t live);

/* MEM-14: whether every group keeps a majority of its voters when these incarnations end, besides
 * those that are lost already. Never with two living members among them: votes may move to both
 * before they end. */
bool register_survives(const struct config_register *r, const uint32_t *incarnations, uint32_t n);

enum register_health register_health(const struct config_register *r);
/* This member's memory is known to be gone. */
bool register_is_lost(const struct config_register *r, uint32_t incarnation);
struct register_moves register_moves(const struct config_register *r);
/* Slots of which the node at a place of the configuration that is handed out is a voter, and those
 * that it is joining. */
void register_slots(const struct config_register *r, uint32_t place, uint32_t *ret_voting,
                    uint32_t *ret_joining);
/* The slots that have no majority in that configuration if only the members at `places` answer. */
uint32_t register_slots_unserved(const struct config_register *r, uint32_t places);
/* The slots that will lack a majority, once they have moved, if the members at these places of
 * `current` stay silent. */
uint32_t register_slots_outvoted(const struct config_register *r, uint32_t silent);
/* The configuration to hand out: `next` while PENDING, else `current`. */
const struct cluster *register_latest(const struct config_register *r);
/* One line for a person: what is going on, or what to do. */
void register_explain(const struct config_register *r, struct explain *ret);

/* What is stored. The format is versioned, and one register has one encoding. */
enum { REGISTER_BYTES_MAX = 48 << 10 };
enum err register_encode(const struct config_register *r, struct mbytes to, size_t *ret_len);
/* MALFORMED: not exactly one register whose parts agree. */
enum err register_decode(struct bytes from, struct config_register *ret);

#endif
