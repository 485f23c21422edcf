// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_ROOM_H
#define ADMIN_SUPERVISOR_ROOM_H

/* Whether a machine, or a container, has the memory that a cluster on it takes. Replicas map memory
 * and touch it with use, so one that is too large starts well and is killed by the kernel later. */

#include "os/quota.h"
#include "trusted/membership/default_workers.h"

struct room_wishes {
    bool host_memory; /* somebody asked for this much host memory */
    bool files;       /* which lies in files, and is not counted */
};

/* UNAVAILABLE: *why says how much is needed. A host memory that nobody asked for is made to fit;
 * what is worth a line is in *note, else that is empty. */
enum err room_check(const struct quota *q, const struct room_wishes *w, struct cluster *c,
                    struct explain *note, struct explain *why);

enum { ROOM_SIZE = 24 };
/* "94 MiB", "1.5 GiB". */
const char *room_size(uint64_t bytes, char to[static ROOM_SIZE]);

/* The host memory that the workers of a node can address, as in store_arena_init. */
uint64_t room_host_max(uint64_t workers, uint64_t enclave_memory);

/* What each of so many replicas can have of this machine. `memory` is what it has for all, and
 * `cpus` is the list of --cpus, or NULL. */
struct machine_size room_of_replica(uint64_t memory, const char *cpus, uint32_t replicas);

/* The fewest workers that can use this memory of a node (0: the default). */
uint32_t room_workers(uint64_t enclave_memory, uint64_t host_memory);

#endif
