// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_SHARD_MEMORY_H
#define DAEMONS_REPLICA_SHARD_MEMORY_H

/*
 * The `enclave_memory` of all shards. Gramine loads the program at a random address inside the
 * enclave, so only half of the free space is certain to be contiguous. There the memory is mapped
 * in small steps, and one shard may get parts from both sides of the program.
 */

#include "common/bytes.h"
#include "common/limits.h"
#include "common/result.h"
#include "trusted/config/explain.h"

enum { SHARD_MEMORY_RUNS_MAX = SHARDS_MAX + 16 };

/* All zero: nothing is mapped. */
struct shard_memory {
    uint32_t shards_n;
    size_t share; /* bytes of each shard */
    size_t runs_n;
    struct mbytes runs[SHARD_MEMORY_RUNS_MAX]; /* what is mapped, sorted by address */
    struct mbytes pieces[SHARD_MEMORY_RUNS_MAX + SHARDS_MAX]; /* the same, cut between shards */
    struct shard_share {                                      /* as in shard_config */
        struct mbytes memory;
        const struct mbytes *pieces;
        size_t pieces_n;
    } shards[SHARDS_MAX];
};

/* Keeps what is mapped if it has this size. ENCLAVE_MEMORY */
enum err shard_memory_map(struct shard_memory *m, uint64_t bytes, uint32_t shards_n,
                          struct explain *why);
void shard_memory_unmap(struct shard_memory *m);

#endif
