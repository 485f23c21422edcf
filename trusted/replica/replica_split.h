// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_SPLIT_H
#define TRUSTED_REPLICA_REPLICA_SPLIT_H

/* Within a shard: splits of groups, and the requests of clients that do not know of them. */

#include "trusted/replica/replica.h"
#include "trusted/wire/key_slot.h"

struct replica_group;
struct replica_errand;

/* ---- replica_split.c ---- */

struct partitioning replica_partitioning(const struct replica *r);
struct slot_range replica_slots(const struct replica *r, uint32_t group);
/* OBJ-8: tells the store how the present configuration divides the keys. */
void replica_configure_markers(struct replica *r);
/* Sets first_group and groups_end. */
void replica_find_groups(struct replica *r);
/* With no member up: puts `m` in force, and retires all groups. replica_groups_open brings their
 * children. */
void replica_split(struct replica *r, const struct replica_members *m);
/* Whether some child has yet to take over. */
bool replica_is_splitting(const struct replica *r);
/* The steps by which a child is opened. Only the last changes the parent, and only if it succeeds.
 * Without a parent the first makes a slice of the whole store. ENCLAVE_MEMORY */
enum err replica_inherit_store(struct replica_group *g);
enum err replica_inherit_state(struct replica_group *g);
enum err replica_inherit_keys(struct replica_group *g);
/* The child needs its parent no more. */
void replica_release_parent(struct replica *r, uint32_t child);
/* A lower one changes nothing. */
void replica_raise_value_max(struct replica *r, uint32_t value_max);

#endif
