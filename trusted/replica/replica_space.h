// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_SPACE_H
#define TRUSTED_REPLICA_REPLICA_SPACE_H

/*
 * The disk space of a durable shard. It reserves space before it needs it, and refuses writers
 * while there is still enough for reads, deletes and the next snapshot. What the host says about
 * space decides only what is refused. docs/internals/protocol/space.md
 */

#include "trusted/replica/replica.h"

struct replica_space_config {
    void *ctx;
    /* Tries to make sure that a file of the journal can grow to this size. Returns the size that it
     * can grow to, which may be more or less. */
    uint64_t (*reserve)(void *ctx, unsigned file, uint64_t size);
    uint64_t unit_bytes; /* the margin of an empty store; at least the longest record */
    /* Gives so much of one file's reserved space to the other. NULL if the files share no space. */
    void (*transfer)(void *ctx, unsigned from, uint64_t bytes);
};

/* Right after replica_disk_open. ENCLAVE_MEMORY */
enum err replica_space_open(struct replica *r, const struct replica_space_config *c);

#endif
