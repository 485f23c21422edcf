// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_CACHE_H
#define TRUSTED_REPLICA_REPLICA_CACHE_H

/* A restarted node reads the values of its former journal, so that its copy need not fetch them
 * (DUR-30). trusted/copy/copy_cache.h says how they are kept. */

#include "trusted/replica/replica_disk.h"

struct replica_group;

/* Between replica_init and replica_disk_open. It uses `aead`, `journal` and `room` of `c`, and
 * changes no file. Returns how many values it has cached, which is all that a bad disk affects. */
uint64_t replica_cache_load(struct replica *r, const struct replica_disk_config *c);

/* After a page of the copy, or a new configuration. Returns true if the group has just stopped
 * being hidden. */
bool replica_cache_review(struct replica_group *g);

#endif
